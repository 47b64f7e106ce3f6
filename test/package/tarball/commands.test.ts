import { afterAll, beforeAll, describe } from "vitest";
import { whyNoMoto } from "../../cli/ec2/support/moto.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { testCredentials, testQuickUses } from "./command-line-tests.ts";
import { EC2_USE, LAB_USES, runUse } from "./command-uses.ts";
import { InstalledCommand } from "./installed-command.ts";
import { CURRENT, Project, RUNTIME_NAMES } from "./project.ts";

/** Tests of the installed CLI that are too slow for tarball.test.ts. */

const WHY_NOT = whyNoMoto();
if (WHY_NOT !== null) console.warn(`not tested against an emulator of AWS: ${WHY_NOT}`);

let project: Project;

beforeAll(() => {
  project = new Project();
});

afterAll(() => project?.dispose());

describe.each(RUNTIME_NAMES)("the installed CLI under the runtime %s", (name) => {
  const open = (sandbox: Sandbox) => new InstalledCommand(sandbox, project, name);

  if (name === CURRENT)
    test.for(LAB_USES)("with the installed CLI, $name", (use, { sandbox }) => runUse(use, open(sandbox)));
  else testQuickUses(open);

  testCredentials(open);
  test.skipIf(WHY_NOT !== null)(EC2_USE.name, ({ sandbox }) => runUse(EC2_USE, open(sandbox)));
});
