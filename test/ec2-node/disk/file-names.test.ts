import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { explainError } from "../../../ec2-node/disk/data-directory.ts";
import { pathProblem, renameDurably, renameFile, syncDirectory } from "../../../ec2-node/disk/file-names.ts";
import { withDirectory } from "../../shared/storage/support.ts";

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

const failure = (code: string, syscall: string) => Object.assign(new Error(code), { code, syscall });

test.each([
  ["linux", ["directory", "directory"]],
  ["darwin", ["directory", "directory"]],
  ["win32", ["file"]],
] as const)(
  "on %s, creating and renaming a file are made durable by calling fsync on: %s",
  (platform, expected) =>
    withDirectory(async (directory) => {
      const synced: string[] = [];
      vi.spyOn(fs, "fsyncSync").mockImplementation((fd) => {
        synced.push(fs.fstatSync(fd).isFile() ? "file" : "directory");
      });
      syncBuiltinESMExports();
      fs.writeFileSync(join(directory, "a"), "");
      syncDirectory(directory, platform);
      await renameDurably(join(directory, "a"), join(directory, "b"), platform);
      expect([synced, fs.readdirSync(directory)]).toEqual([expected, ["b"]]);
    }),
);

test("a rename that fails with EPERM is retried only on Windows", async () => {
  const rename = vi.spyOn(fs, "renameSync").mockReturnValue();
  syncBuiltinESMExports();
  const refuseOnce = () =>
    rename.mockImplementationOnce(() => {
      throw failure("EPERM", "rename");
    });
  refuseOnce();
  await expect(renameFile("a", "b", "linux")).rejects.toThrow("EPERM");
  refuseOnce();
  await renameFile("a", "b", "win32");
  expect(rename).toHaveBeenCalledTimes(3);
});

test("EPERM from fsync is reported as a storage failure, not as a permission problem", () => {
  expect(explainError(failure("EPERM", "fsync"), "d").code).toBe("storage-failed");
  expect(explainError(failure("EPERM", "open"), "d").message).toContain("lacks read or write permission");
});

test.each(["NUL", "a/con", "C:\\a\\Com1.txt\\b", "a?", "a:b\\c:d", "a.", "a \\b"])(
  "Windows refuses the path %j",
  (path) => {
    expect([pathProblem(path, "win32"), pathProblem(path, "linux")]).toEqual([expect.any(String), null]);
  },
);

test.each([".raft-lite\\A", "..\\.\\console", "C:/a b/null", "\\\\host\\share\\a", "\\\\?\\C:\\a"])(
  "Windows accepts the path %j",
  (path) => {
    expect(pathProblem(path, "win32")).toBeNull();
  },
);
