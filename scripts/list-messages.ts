// Lists the messages that the product can show, so that they can be read in one place: node scripts/list-messages.ts [PATH...]
// With --sample N, prints N of them, drawn by --seed.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { parseSync } from "oxc-parser";

const PRODUCT = ["bin", "cli", "ec2-node", "shared", "worker", "scripts/dev.ts", "scripts/dev-guard.ts"];
/** Three parts that are separated by spaces, with two words among them. */
const PROSE = /^(?=(?:.*?\S +\S){2})(?:.*?\b[A-Za-z][a-z]+\b.*? ){1}.*?\b[a-z]{2,}\b/s;
const CODE = /^\s*(?:SELECT|INSERT|UPDATE|DELETE FROM|CREATE|DROP|ALTER|PRAGMA|WITH|REPLACE INTO|<)/;

interface SyntaxNode {
  readonly type?: string;
  readonly start: number;
  readonly end: number;
  readonly value?: unknown;
  readonly operator?: string;
  readonly left?: SyntaxNode;
  readonly right?: SyntaxNode;
  readonly quasis?: readonly { readonly value: { readonly cooked: string | null } }[];
  readonly expressions?: readonly SyntaxNode[];
}

/** Returns the text of a string, template or concatenation, and adds the expressions that it interpolates to `inner`. */
function textOf(node: SyntaxNode, inner: SyntaxNode[], code: string): string | null {
  const hole = (part: SyntaxNode): string => {
    inner.push(part);
    const source = code.slice(part.start, part.end);
    return `{${/^[^"`\n]{1,40}$/.test(source) ? source : "..."}}`;
  };
  if (node.type === "Literal") return typeof node.value === "string" ? node.value : null;
  if (node.type === "TemplateLiteral") {
    const holes = node.expressions!.map(hole);
    return node.quasis!.map(({ value }, at) => `${value.cooked}${holes[at] ?? ""}`).join("");
  }
  if (node.type !== "BinaryExpression" || node.operator !== "+") return null;
  const [left, right] = [textOf(node.left!, inner, code), textOf(node.right!, inner, code)];
  return left === null && right === null ? null : (left ?? hole(node.left!)) + (right ?? hole(node.right!));
}

function messagesOf(path: string): string[] {
  const code = readFileSync(path, "utf8");
  const messages: string[] = [];
  const visit = (node: SyntaxNode): void => {
    const inner: SyntaxNode[] = [];
    const text = textOf(node, inner, code);
    if (text !== null && PROSE.test(text.replace(/\{[^{}]*\}/g, "_")) && !CODE.test(text)) {
      const line = code.slice(0, node.start).split("\n").length;
      messages.push(`${path}:${line}\t${text.replaceAll("\n", "\\n")}`);
    }
    for (const child of text === null ? Object.values(node).flat() : inner) {
      if (typeof child === "object" && child !== null) visit(child);
    }
  };
  visit(parseSync(path, code).program);
  return messages;
}

const { values, positionals } = parseArgs({
  options: { sample: { type: "string" }, seed: { type: "string", default: "1" } },
  allowPositionals: true,
});
const all = execFileSync("git", ["ls-files", ...(positionals.length > 0 ? positionals : PRODUCT)])
  .toString()
  .split("\n")
  .filter((path) => /\.(?:ts|js)$/.test(path))
  .flatMap(messagesOf);
const rank = (message: string): string =>
  createHash("sha256").update(`${values.seed} ${message}`).digest("hex");
const shown =
  values.sample === undefined
    ? all
    : all.toSorted((a, b) => rank(a).localeCompare(rank(b))).slice(0, Number(values.sample));
console.log(shown.join("\n"));
