import { runInNewContext } from "node:vm";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { buildBundle } from "../../scripts/build-bundle.ts";
import { withPlainMembers } from "../../scripts/plain-members.ts";

test("#private members are rewritten to plain properties without name collisions", () => {
  const code = `
    const text = "µ😀 #a";
    class Base { #a = 1; a = 2; get #b() { return this.#a; } base() { return this?.#b; } }
    class Derived extends Base {
      #a = 3;
      static #c() { return 4; }
      all() {
        const inner = new (class { #a = 5; both() { return [Derived.#c(), this.#a]; } })();
        return [text, this.base(), this.a, this.#a, ...inner.both()].join();
      }
    }
    new Derived().all();`;
  const plain = withPlainMembers("a.ts", code);
  expect(plain.match(/#/g)).toHaveLength(1);
  expect(runInNewContext(plain)).toBe("µ😀 #a,1,2,3,4,5");
});

test("a file that uses `#field in value` keeps its #private members", () => {
  const code = "class A { #a; static has(value) { return #a in value; } }";
  expect(withPlainMembers("a.ts", code)).toBe(code);
});

test("the EC2 bundle's #private members are rewritten to plain properties", { timeout: 60_000 }, async () => {
  const archive = gunzipSync(await buildBundle());
  expect([archive.includes("this.storage$"), archive.includes("this.#pieces")]).toEqual([true, false]);
});
