import { execFileSync } from "node:child_process";
import { openCopiesSite } from "../../support/edge/copies-site.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { until } from "../../support/until.ts";
import { keep } from "./support/keep.ts";
import { unpackRelease } from "./support/release.ts";
import { groupsPath } from "./support/released-groups.ts";

/**
 * Makes released-data/groups-imported-0.13 with that release's code: `node test/system/compat/make-released-import.ts`. Its group
 * `copy` has a log that starts above index 100, and the key-value rows of the vote on that index and of its backups.
 */
const sandbox = new Sandbox();
try {
  const { ask, deploy, stop, state } = await openCopiesSite(sandbox);
  const { folder } = unpackRelease("0.13");
  await deploy({ folders: [folder, folder, folder, folder] });
  await ask("friday/book/3");
  for (let count = 0; count < 100; count++) await ask("friday/index");
  await ask("friday/save");
  await ask("copy/restore");
  await until("the copy's backup", async () => (await ask("copy/backups")) === 1);
  // The leader reports its backup to the followers before this command reaches them.
  await ask("copy/index");
  await stop();
  const tar = ["-c", "--owner=0", "--group=0", "--numeric-owner", "-C", state, "."];
  keep(groupsPath("groups-imported-0.13", "objects.tar"), execFileSync("tar", tar, { maxBuffer: 256 << 20 }));
} finally {
  await sandbox.dispose();
}
