import { constants } from "node:os";
import { describe, expect, test } from "vitest";
import { notWritten } from "../../../cli/backup/write-backup.ts";
import { explainError } from "../../../ec2-node/disk/data-directory.ts";
import { IS_WINDOWS } from "../../support/machine.ts";

/** Node has no name for EDQUOT. */
const QUOTA = Object.assign(new Error("unknown error"), {
  code: "UNKNOWN",
  errno: -constants.errno.EDQUOT,
  syscall: "write",
});
const sqliteError = (errcode: number) => Object.assign(new Error("disk I/O error"), { errcode });
const WRITE_FAILED = sqliteError(778);
const READ_FAILED = sqliteError(266);

describe.skipIf(IS_WINDOWS)("an exceeded disk quota", () => {
  test.each([
    ["SQLite", WRITE_FAILED, "storage-failed"],
    ["a system call", QUOTA, "storage-full"],
  ])("is named, and not called a failed disk, when a write of %s fails", (_, error, expected) => {
    const { code, message } = explainError(error, "data");
    expect(code).toBe(expected);
    expect(message).toMatch(/disk quota is exceeded.*raise that quota/);
    expect(message).not.toContain("failed");
  });

  test("is not the only cause named for SQLite's error, which a broken disk gives too", () => {
    expect(explainError(WRITE_FAILED, "data").message).toMatch(/disk I\/O error.*check the disk/);
  });

  test("does not explain a failed read", () => {
    expect(explainError(READ_FAILED, "data").message).toMatch(/failed .* node again\.$/);
  });

  test("leaves no room for a backup", () => {
    expect(notWritten(QUOTA, "b")).toMatchObject({ message: "cannot write b: disk quota exceeded" });
  });
});
