import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "../../support/process/sandbox-test.ts";

/** What a document shows in that language, piece by piece. */
export function blocksOf(document: string, language: string): string[] {
  const text = readFileSync(join(CHECKOUT, document), "utf8");
  return [...text.matchAll(/^```(\w+)\n(.*?)^```/gms)].flatMap(([, name, code]) =>
    name === language ? [code!] : [],
  );
}
