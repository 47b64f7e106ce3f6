import type { Random } from "../../sim/random.ts";
import type { Untyped } from "./virtual/object-world.ts";

function objectsOf(state: object) {
  const found = new Set<Untyped>([state]);
  for (const one of found) {
    if (one instanceof Uint8Array) continue;
    const inside = one instanceof Map ? [...one].flat() : one instanceof Set ? [...one] : Object.values(one);
    for (const value of inside) if (typeof value === "object" && value !== null) found.add(value);
  }
  return [...found];
}

/** Mutates `state` at random. Equal states and equal seeds give equal mutations. */
export function changeAtRandom(state: Untyped, random: Random): void {
  const objects = objectsOf(state);
  const name = () => random.pick(["a", "b", "c", "7", "2", "$set", "é\ud800"]);
  const value = (): unknown =>
    random.pick<() => unknown>([
      () => random.pick([0, -0, 1.5, Number.NaN, Number.POSITIVE_INFINITY, 7n, true, null, "", "text"]),
      () => `${"long ".repeat(random.int(55, 60))}${random.int(0, 3)}${"€".repeat(random.int(0, 2))}`,
      () => undefined,
      () => random.pick(objects),
      () => ({ [name()]: value() }),
      () => Object.assign(Object.create(null), { [name()]: 1 }),
      () => JSON.parse('{"__proto__":1}'),
      () => Array.from({ length: random.int(0, 12) }, () => random.int(0, 3)),
      () => new Map([[value(), 1]]),
      () => new Set([value(), 2]),
      () => new Date(random.pick([0, 1e12, Number.NaN])),
      () => new Uint8Array(random.pick([0, 3, 1000])),
    ])();
  for (let count = random.int(1, 5); count > 0; count--) {
    const one = random.pick(objects);
    const removes = random.chance(0.3);
    if (one instanceof Date) one.setTime(random.int(0, 1000));
    else if (one instanceof Uint8Array) one[random.int(0, 999)] = random.int(0, 255);
    else if (one instanceof Map || one instanceof Set) {
      const key = [...one.keys(), name(), value()][random.int(0, one.size + 1)];
      if (random.chance(0.5)) one.delete(key);
      if (!removes) one instanceof Map ? one.set(key, value()) : one.add(key);
    } else if (Array.isArray(one)) {
      if (random.chance(0.2)) one.reverse();
      one.splice(
        random.int(0, one.length),
        random.int(0, 2),
        ...(removes ? [] : [value(), ...one.slice(0, 4)]),
      );
    } else if (removes) delete one[name()];
    else {
      const field = name();
      const old = one[field];
      one[field] = Array.isArray(old) && random.chance(0.5) ? [...old.slice(1), value()] : value();
    }
  }
}
