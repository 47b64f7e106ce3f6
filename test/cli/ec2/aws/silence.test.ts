import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, vi } from "vitest";
import { Account } from "../../../../cli/ec2/aws/account.ts";
import { openClients } from "../../../../cli/ec2/aws/clients.ts";
import { CREDENTIAL_SOURCES, signIn } from "../../../package/tarball/aws-sign-in.ts";
import { test } from "../../../support/process/sandbox-test.ts";

/** Runs the real AWS SDK against a loopback server that never completes a response. */

test.for([
  ["environment", "before", /timed out(?! (after|waiting))/],
  ["environment", "within", /timed out(?! (after|waiting))/],
  ["AssumeRole", "before", /timed out(?! (after|waiting))/],
  ["container", "before", /is not responding/],
  ["sso-renewed", "before", /expired/],
] as const)(
  "with AWS credentials from %s, a request times out if the server stalls %s its response",
  { tags: "long" },
  async ([source, when, message], { sandbox }) => {
    const server = createServer((_, response) => when === "within" && response.write("<"));
    onTestFinished(() => server.close().closeAllConnections());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { env } = await signIn(sandbox, CREDENTIAL_SOURCES[source]!);
    for (const name of Object.keys(process.env)) if (name.startsWith("AWS_")) vi.stubEnv(name, undefined);
    const own = {
      ...env,
      ...CREDENTIAL_SOURCES[source]!.env?.(url),
      AWS_ENDPOINT_URL: url,
      HOME: sandbox.directory,
      AWS_EC2_METADATA_DISABLED: "true",
    };
    for (const [name, value] of Object.entries(own)) vi.stubEnv(name, value);
    const clients = await openClients(undefined, 100);
    await expect(Account.open(clients, { now: () => 0, sleep: async () => {} }, "lab")).rejects.toThrow(
      message,
    );
  },
);
