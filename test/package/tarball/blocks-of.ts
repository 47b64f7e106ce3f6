import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "../../support/process/sandbox-test.ts";

/** Returns a document's code blocks in the given language. */
export function blocksOf(document: string, language: string): string[] {
  const text = readFileSync(join(CHECKOUT, document), "utf8");
  return [...text.matchAll(/^```(\w+)\n(.*?)^```/gms)].flatMap(([, name, code]) =>
    name === language ? [code!] : [],
  );
}
