import { deepEqual, ok } from "node:assert/strict";
import type { Token } from "../../../../shared/http/access/credentials.ts";
import { followed, parseTokens } from "../../../../shared/http/access/credentials.ts";
import type { Random } from "../../../../sim/random.ts";
import { codeAmong, several } from "./check.ts";
import { mutate } from "./mutate.ts";

const PERMISSIONS = ["all", "read:*", "write:app/ read:config/*", "write:a%20b/%C3%BC # not write:*"];
const WORDS = [" all", " write:", " read:", "%2A", "%ff", " #"];

export function tokenFiles(random: Random): boolean {
  const lines = several(random, (at) => `app${at}\t${"Zq".repeat(13)}${at} ${random.pick(PERMISSIONS)}`);
  let text = random.pick(["", "#tokens\n"]) + lines.join(random.pick(["\n", "\r\n"]));
  const errors: unknown[] = [];
  const present = followed(
    () => text,
    (read) => {
      try {
        return parseTokens("file", read);
      } catch (error) {
        errors.push(error);
        throw error;
      }
    },
  );
  const before = present();
  text = mutate(random, Buffer.from(text), WORDS).toString();
  const tokens = present();
  for (const error of errors) {
    codeAmong(["bad-credential"], error);
    ok(!String(error).includes("Zq") && tokens === before, "a mistake shows no secret, and changes nothing");
  }
  if (tokens === before) return false;
  const shown = JSON.stringify(text);
  const words = text.replace(/(^|\s)#[^\r\n]*/g, "").split(/\s/);
  for (const { name, secret, hasAll, write } of tokens) {
    ok(secret.length >= 25, `a secret that can be guessed: ${shown}`);
    if (name !== "" && write.includes(""))
      ok(words.includes(hasAll ? "all" : "write:*"), `permissions that are not given: ${shown}`);
  }
  deepEqual(parseTokens("file", tokens.map(lineOf).join("\n")).map(lineOf), tokens.map(lineOf));
  return true;
}

function lineOf({ name, secret, hasAll, read, write }: Token): string {
  if (hasAll) return name === "" ? secret : `${name} ${secret} all`;
  const right = (prefix: string) =>
    `${write.includes(prefix) ? "write" : "read"}:${encodeURIComponent(prefix).replaceAll("*", "%2A").replaceAll("'", "%27")}*`;
  return [name, secret, ...read.map(right)].join(" ");
}
