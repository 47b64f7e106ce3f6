import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Moto, whyNoMoto } from "../support/moto.ts";
import { contents, WHOLE } from "../support/moto-contents.ts";

const LIMIT_MS = 280_000;

describe.skipIf(whyNoMoto() !== null)("HTTP error responses from AWS", () => {
  let moto: Moto;
  beforeAll(async () => {
    moto = await Moto.start();
  });
  afterAll(() => moto.stop());

  const up = ["up", "--yes", "--wait", "0", "--client-cidr", "198.51.100.7/32"];
  const isEc2 = (body: string): boolean => body.includes("Version=2016-11-15");

  test("a request that AWS denies gives one line on stderr and exit code 1", {
    timeout: LIMIT_MS,
  }, async () => {
    moto.tap.answer = (body) =>
      body.includes("Action=AllocateAddress")
        ? ec2Error(403, "UnauthorizedOperation", "You are not authorized")
        : null;
    const refused = await moto.run(...up);
    expect(refused.ending?.code).toBe(1);
    expect(refused.stderr.trim().split("\n")).toEqual([
      expect.stringContaining("not permitted: ec2:AllocateAddress"),
    ]);
    expect(refused.stdout).toMatch(/\d+ of \d+ steps completed, and their changes were kept/);
    moto.tap.answer = () => null;
    expect((await moto.run("destroy", "--yes", "--delete-data")).ending?.code).toBe(0);
    expect(await contents(moto.env.AWS_ENDPOINT_URL!)).toEqual([]);
  });

  test("`ec2 up` retries throttled requests and succeeds", { timeout: LIMIT_MS }, async () => {
    // Throttle every third request, so that the SDK's own retries are not always enough.
    moto.tap.answer = (body, request) =>
      isEc2(body) && request % 3 === 0
        ? ec2Error(503, "RequestLimitExceeded", "Request limit exceeded.")
        : null;
    const ended = await moto.run(...up);
    expect(ended.ending?.code, ended.transcript()).toBe(0);
    expect(await contents(moto.env.AWS_ENDPOINT_URL!)).toEqual(WHOLE);
    moto.tap.answer = () => null;
    expect((await moto.run("destroy", "--yes", "--delete-data")).ending?.code).toBe(0);
    expect(await contents(moto.env.AWS_ENDPOINT_URL!)).toEqual([]);
  });
});

function ec2Error(status: number, code: string, message: string): { status: number; body: string } {
  const error = `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
  return { status, body: `<Response><Errors>${error}</Errors><RequestID>r</RequestID></Response>` };
}
