import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { hasTool } from "../../../support/process/find-tool.ts";
import { CHECKOUT } from "../../../support/process/sandbox-test.ts";
import type { ToolRun } from "../support/tool.ts";
import { canAnalyzeUnits, runTool } from "../support/tool.ts";

/** These tests check an EC2 instance's scripts with shellcheck, and its systemd unit with systemd-analyze. */

const SOURCES = join(CHECKOUT, "cli/ec2/bundle");
const directory = mkdtempSync(join(tmpdir(), "raft-lite-unit-"));
afterAll(() => rmSync(directory, { recursive: true }));

describe.skipIf(!hasTool("shellcheck"))("shellcheck reports no findings", () => {
  test.each([
    ...["backup", "boot", "fetch", "fetch-secret", "install.sh", "raft-lite"].map(
      (name) => `cli/ec2/bundle/${name}`,
    ),
    ...["aws", "dnf", "enter-host"].map((name) => `test/system/hosts/support/${name}`),
  ])("shellcheck reports no findings in %s", { tags: "long" }, (script) => {
    expect(runTool("shellcheck", [join(CHECKOUT, script)])).toEqual({ status: 0, output: "" });
  });
});

describe.skipIf(!canAnalyzeUnits())("the systemd unit", { tags: "long" }, () => {
  const unit = join(directory, "raft-lite.service");
  const text = readFileSync(join(SOURCES, "raft-lite.service"), "utf8");

  beforeAll(() => {
    for (const program of ["raft-lite", "fetch-secret"]) {
      cpSync(join(SOURCES, program), join(directory, program));
      chmodSync(join(directory, program), 0o755);
    }
  });

  function verify(content: string): ToolRun {
    // Point the unit at the test's copies of the programs, because systemd checks that they exist.
    writeFileSync(unit, content.replaceAll("/opt/raft-lite/current/", `${directory}/`));
    return runTool("systemd-analyze", ["verify", "--man=no", "--recursive-errors=no", unit]);
  }

  test("systemd-analyze verifies the unit without warnings", () => {
    expect(verify(text)).toEqual({ status: 0, output: "" });
  });

  test("an unknown key is reported in our unit, but not in another unit of the machine", () => {
    const others = mkdtempSync(join(directory, "others-"));
    writeFileSync(join(others, "network-online.target"), "[Unit]\nTheirKey=1\n");
    vi.stubEnv("SYSTEMD_UNIT_PATH", `${others}:`);
    const { output } = verify(text.replace("[Service]", "[Service]\nOurKey=1"));
    expect(output).toContain("OurKey");
    expect(output).not.toContain("TheirKey");
  });

  test("the unit's exposure score in `systemd-analyze security` is within the threshold", () => {
    writeFileSync(unit, text);
    const { status, output } = runTool("systemd-analyze", [
      "security",
      "--offline=1",
      "--threshold=15",
      unit,
    ]);
    expect([status, output]).toEqual([
      0,
      expect.stringMatching(/Overall exposure level for raft-lite.service: \d\.\d OK/),
    ]);
  });
});
