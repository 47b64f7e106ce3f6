import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { buildBundle } from "../../scripts/build-bundle.ts";
import { withPlainMembers } from "../../scripts/plain-members.ts";

test("#private methods and accessors are rewritten to plain ones without name collisions", () => {
  const code = `
    const text = "µ😀 #a";
    class Base { #a() { return 1; } a = 2; get #b() { return this.#a(); } base() { return this?.#b; } }
    class Derived extends Base {
      get #a() { return 3; }
      static #c() { return 4; }
      all() {
        const inner = new (class { #a = 5; both() { return [Derived.#c(), this.#a]; } })();
        return [text, this.base(), this.a, this.#a, ...inner.both()].join();
      }
    }
    new Derived().all();`;
  const plain = withPlainMembers("a.ts", code);
  // What remains is the text, and the inner class's field with its use.
  expect(plain.match(/#/g)).toHaveLength(3);
  expect(runInNewContext(plain)).toBe("µ😀 #a,1,2,3,4,5");
});

test("a rewritten instance shows no private member when it is copied, serialised or printed", () => {
  const code = `
    class Failure extends Error {
      code = "shown";
      #value = "secret";
      #callback = () => this.#value;
      static #count = 0;
      get #getter() { return this.#value; }
      set #getter(value) { this.#value = value; }
      #method() { this.#getter = this.#callback(); }
      constructor() { super("failed"); this.stack = ""; this.#method(); }
    }
    new Failure();`;
  const views = (source: string) => {
    const instance = runInNewContext(source);
    const names = [];
    for (const name in instance) names.push(name);
    const statics = Object.keys(instance.constructor);
    return [
      names,
      statics,
      Reflect.ownKeys(instance),
      { ...instance },
      JSON.stringify(instance),
      inspect(instance),
    ];
  };
  expect(views(withPlainMembers("a.ts", code))).toEqual(views(code));
});

test("a file that uses `#field in value` keeps its #private members", () => {
  const code = "class A { #a() {} static has(value) { return #a in value; } }";
  expect(withPlainMembers("a.ts", code)).toBe(code);
});

test("the EC2 bundle has plain methods and #private fields", { tags: "long" }, async () => {
  const archive = gunzipSync(await buildBundle());
  const texts = ["this.#pieces", "this.ownClusterVersion$", "this.#ownClusterVersion"];
  expect(texts.map((text) => archive.includes(text))).toEqual([true, true, false]);
});
