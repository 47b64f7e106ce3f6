import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";
import { describe, expect, test } from "vitest";
import { confirm } from "../../../../cli/ec2/context/confirm.ts";
import { isUsageError } from "../../../../shared/config/usage-error.ts";

/** Simulates a user who types `keys` at the prompt. If `ends` is true, the input is then closed. */
async function answer(keys: string, ends = false): Promise<{ yes: boolean; shown: string }> {
  const input = Object.assign(new PassThrough(), { isTTY: true, setRawMode: () => {} });
  const output = new PassThrough();
  input.write(keys);
  if (ends) input.end();
  const yes = await confirm("Create these?", input, output);
  return { yes, shown: await text(output.end()) };
}

describe("the confirmation prompt", () => {
  test.each([
    ["y\r", true],
    ["Y\r", true],
    ["yes\r", true],
    [" YES \r", true],
    ["\r", false],
    ["n\r", false],
    ["no\r", false],
    ["yep\r", false],
    ["j\r", false],
  ])("typing %j at the prompt returns %s", async (keys, yes) => {
    const given = await answer(keys);
    expect(given.yes).toBe(yes);
    expect(given.shown).toContain("Create these? [y/N] ");
  });

  test("CTRL+C at the prompt means no, even after typing y", async () => {
    expect((await answer("\u0003")).yes).toBe(false);
    expect((await answer("y\u0003")).yes).toBe(false);
  });

  test("end of input at the prompt means no", async () => {
    expect((await answer("", true)).yes).toBe(false);
    expect((await answer("y", true)).yes).toBe(false);
  });

  test("without a terminal, the prompt fails and suggests --yes", async () => {
    const error = await confirm("Create\nthese?", new PassThrough(), new PassThrough()).catch(
      (error) => error,
    );
    expect(isUsageError(error)).toBe(true);
    expect(error.message).toBe('cannot prompt "Create\\nthese?" without a terminal: pass --yes');
  });
});
