import { describe, expect, test } from "vitest";
import type { RaftLiteError } from "../../../../shared/errors.ts";
import { onCloud } from "../support/on-cloud.ts";

describe("a request that AWS throttles or defers is retried", () => {
  const put = [
    // S3 returns this error if a bucket with the same name was deleted moments ago.
    ["s3", "CreateBucket", "OperationAborted", 409],
    ["s3", "PutBucketTagging", "OperationAborted", 409],
    ["ssm", "PutParameter", "TooManyUpdates", 400],
    ["iam", "PutRolePolicy", "ConcurrentModificationException", 409],
    ["ec2", "CreateTags", "ConcurrentTagAccess", 400],
  ] as const;
  test.each(put)("`ec2 up` retries %s:%s after the error %s", async (service, operation, code, status) => {
    const d = onCloud();
    const error = { code, message: "Try again.", status };
    d.cloud.misbehaviour.refuse(service, operation, error, { times: 4 });
    expect(await d.up()).toMatchObject({ code: 0, error: null });
  });

  test("persistent throttling is reported as aws-busy, not as an exceeded quota", async () => {
    const d = onCloud();
    const error = { code: "RequestLimitExceeded", message: "Request limit exceeded.", status: 503 };
    d.cloud.misbehaviour.refuse("ec2", "CreateVolume", error);
    const run = await d.up();
    expect((run.error as RaftLiteError).code).toBe("aws-busy");
    expect(run.error?.message).toMatch(/AWS is still throttling ec2:CreateVolume .* again later/);
  });
});

describe("the console output of a node that fails to start", () => {
  const CONSOLE = "raft-lite: waiting for volume vol-1 to be attached as /dev/sdf";

  async function upWithout(isNitro: boolean) {
    const d = onCloud();
    d.nodes.broken.add("B");
    d.cloud.ec2.instances.fateOf = (instance) => {
      instance.console = CONSOLE;
      return null;
    };
    if (!isNitro) {
      const message = "This instance type does not support retrieving the latest console logs.";
      const when = ({ input }: { readonly input: Readonly<Record<string, unknown>> }): boolean =>
        input.Latest === true;
      d.cloud.misbehaviour.refuse(
        "ec2",
        "GetConsoleOutput",
        { code: "UnsupportedOperation", message },
        { when },
      );
    }
    const { error, stdout } = await d.up();
    expect((error as RaftLiteError).code).toBe("not-ready");
    expect(stdout).toContain(`    ${CONSOLE}\n`);
    return d.cloud.calls
      .filter(({ operation }) => operation === "GetConsoleOutput")
      .map(({ input }) => input.Latest);
  }

  test("`ec2 up` fetches the latest console output of a node that fails to start", async () => {
    expect(await upWithout(true)).toEqual([true]);
  });

  test("`ec2 up` falls back to older console output if the instance type has no live output", async () => {
    expect(await upWithout(false)).toEqual([true, false]);
  });
});
