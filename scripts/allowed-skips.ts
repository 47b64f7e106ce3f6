/** A test that may be skipped without failing CI. */
interface AllowedSkip {
  /** Relative to the checkout. */
  readonly file: string;
  /** A part of the test's full name. */
  readonly name: string;
  readonly reason: string;
}

const ROOT = "root may write everywhere, so the gate also runs it as another user";
const NO_CRASH = "this storage cannot be made to lose unsynced writes";

/** The tests that may be skipped. Any other skip fails CI, because .ci/run installs everything that the tests need. */
export const ALLOWED_SKIPS: readonly AllowedSkip[] = [
  { file: "test/ec2-node/disk/data-directory.test.ts", name: "a user who may not write", reason: ROOT },
  { file: "test/cli/start/start-options.test.ts", name: "a user who may not write", reason: ROOT },
  { file: "test/worker/storage.test.ts", name: "with power failures", reason: NO_CRASH },
  {
    file: "test/system/process/power-cut.slow.test.ts",
    name: "a power cut",
    reason: "the machine does not allow loop mounts",
  },
];
