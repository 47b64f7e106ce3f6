import { expect, test } from "vitest";
import { withHyphens, withoutQuotes } from "../../../../cli/support/arguments/typed-words.ts";
import { quotedForWindows } from "../../../../cli/support/terminal/shell-text.ts";

/** Command lines as they arrive after being pasted from a PDF or a text document, or passed through cmd.exe. */

test.each([
  ["node –id A —port 8000", "node --id A --port 8000"],
  ["node –-data-dir=x —peers=h:1", "node --data-dir=x --peers=h:1"],
  ["verify –h", "verify -h"],
  ["node --id A -- –x", "node --id A -- –x"],
  ["kv put –word —value", "kv put –word —value"],
  ["command SET x=a–b –", "command SET x=a–b –"],
])("Unicode dashes from copy and paste are normalised in the arguments %s", (typed, meant) => {
  const flags = ["--id", "--port", "--data-dir", "--peers", "-h", "-x"];
  expect(withHyphens(typed.split(" "), flags).join(" ")).toBe(meant);
});

test.each([
  ["“SET x=5”", "SET x=5"],
  ["'SET x=5'", "SET x=5"],
  ["SET x='5'", "SET x='5'"],
  ["'a' 'b'", "'a' 'b'"],
])("only quotes around the whole command are stripped from %s", (typed, meant) => {
  expect(withoutQuotes(typed)).toBe(meant);
});

test.each([
  ["C:\\data\\A", "C:\\data\\A"],
  ["C:\\my data\\", '"C:\\my data\\\\"'],
  ['{"cmd":"SET x=5"}', '"{\\"cmd\\":\\"SET x=5\\"}"'],
])("%s is quoted for cmd.exe", (word, text) => {
  expect(quotedForWindows(word)).toBe(text);
});
