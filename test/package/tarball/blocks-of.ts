import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "../../support/process/sandbox-test.ts";

/** Returns a document's code blocks in the given language: all of them, or those under one second-level heading. */
export function blocksOf(document: string, language: string, heading?: string): string[] {
  const page = readFileSync(join(CHECKOUT, document), "utf8");
  const text = heading ? page.split(/^## /m).find((section) => section.startsWith(`${heading}\n`)) : page;
  if (text === undefined) throw new Error(`${document} has no section "${heading}"`);
  return [...text.matchAll(/^```(\w+)\n(.*?)^```/gms)].flatMap(([, name, code]) =>
    name === language ? [code!] : [],
  );
}
