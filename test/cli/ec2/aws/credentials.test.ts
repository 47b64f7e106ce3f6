import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, vi } from "vitest";
import { Account } from "../../../../cli/ec2/aws/account.ts";
import { openClients } from "../../../../cli/ec2/aws/clients.ts";
import type { CredentialSource } from "../../../package/tarball/aws-sign-in.ts";
import { CREDENTIAL_SOURCES, FORBIDDEN_ROLE, signIn } from "../../../package/tarball/aws-sign-in.ts";
import type { Sandbox } from "../../../support/process/sandbox-test.ts";
import { test } from "../../../support/process/sandbox-test.ts";

/** These tests use the real AWS SDK, with a temporary home directory and a mock of AWS on loopback. */

const ROLE = "role_arn = arn:aws:iam::123456789012:role/operator";
const WORK = "[profile work]\naws_access_key_id = work\naws_secret_access_key = x";

/** Resolves with the access key that signed the request, or with the error's message. */
async function outcome(sandbox: Sandbox, source: CredentialSource): Promise<string> {
  const { env, callers } = await signIn(sandbox, source);
  for (const name of Object.keys(process.env)) if (name.startsWith("AWS_")) vi.stubEnv(name, undefined);
  const own = { HOME: sandbox.directory, AWS_EC2_METADATA_DISABLED: "true", ...env };
  for (const [name, value] of Object.entries(own)) vi.stubEnv(name, value);
  const open = async () =>
    Account.open(await openClients(undefined), { now: () => 0, sleep: async () => {} }, "lab");
  return open().then(
    () => callers.join(),
    (error: Error) => error.message,
  );
}

test.for<[string, CredentialSource, string]>([
  [
    "keys in the environment win over AWS_PROFILE",
    {
      config: WORK,
      env: () => ({ AWS_PROFILE: "work", AWS_ACCESS_KEY_ID: "own", AWS_SECRET_ACCESS_KEY: "x" }),
    },
    "own",
  ],
  ["AWS_PROFILE alone", { config: WORK, env: () => ({ AWS_PROFILE: "work" }) }, "work"],
  [
    "the container's credentials if the profile has only a region",
    {
      config: "[profile work]\nregion = us-east-1",
      env: (mock) => ({ AWS_PROFILE: "work", ...CREDENTIAL_SOURCES.container!.env!(mock) }),
    },
    "container",
  ],
])("requests are signed with the expected credentials: %s", async ([, source, signer], { sandbox }) => {
  expect(await outcome(sandbox, source)).toBe(signer);
});

test.for<[string, CredentialSource, RegExp]>([
  ["none", {}, /^no AWS credentials were found/],
  [
    "a misspelt profile",
    { config: WORK, env: () => ({ AWS_PROFILE: "wrok" }) },
    /^cannot get AWS cred.*\[wrok\]/,
  ],
  [
    "a misspelt profile and no AWS_REGION",
    { env: () => ({ AWS_PROFILE: "wrok", AWS_REGION: undefined }) },
    /the profile wrok has none, or does not exist/,
  ],
  [
    "an access key id without its secret key",
    { env: () => ({ AWS_ACCESS_KEY_ID: "own" }) },
    /AWS_SECRET_ACCESS_KEY is not/,
  ],
  [
    "a failing credential_process, although container credentials exist",
    {
      config: `credential_process = node -e "console.error('vault', 'sealed'); process.exit(1)"`,
      env: CREDENTIAL_SOURCES.container!.env!,
    },
    /^cannot get AWS credentials: .*vault sealed$/,
  ],
  ["a role whose source_profile is missing", { config: `${ROLE}\nsource_profile = gone` }, /\bgone\b/],
  [
    "a role that STS refuses",
    { config: `role_arn = ${FORBIDDEN_ROLE}\nsource_profile = work\n${WORK}` },
    /^cannot get AWS credentials: AccessDenied: the role does not trust this user$/,
  ],
  ["a role with MFA", { config: `${ROLE}\nsource_profile = work\nmfa_serial = 1\n${WORK}` }, /multi-factor/],
  [
    "single sign-on without a session",
    { config: CREDENTIAL_SOURCES["sso-renewed"]!.config! },
    /aws sso login/,
  ],
  [
    "a web identity without its file",
    { env: CREDENTIAL_SOURCES.AssumeRoleWithWebIdentity!.env! },
    /^cannot get AWS credentials: ENOENT.*token/,
  ],
])("the error explains why there are no usable credentials: %s", async ([, source, reason], { sandbox }) => {
  expect(await outcome(sandbox, source)).toMatch(reason);
});

/** A container's credentials endpoint that fails with `statuses` in turn, and then works. A status of 0 cuts the connection. */
async function failingEndpoint(sandbox: Sandbox, statuses: readonly number[]): Promise<CredentialSource> {
  const left = [...statuses];
  const keys = {
    AccessKeyId: "container",
    SecretAccessKey: "x",
    Token: "x",
    Expiration: "2999-01-01T00:00:00Z",
  };
  const server = createServer((_, response) => {
    const status = left.shift() ?? 200;
    if (status === 0) response.destroy();
    else response.writeHead(status).end(status === 200 ? JSON.stringify(keys) : "");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  sandbox.atEnd(() => server.close());
  const { port } = server.address() as AddressInfo;
  return { env: () => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://127.0.0.1:${port}/` }) };
}

test.for([[429], [503], [0], [503, 429]].map((statuses) => ({ statuses })))(
  "the container's credentials endpoint is asked again after $statuses",
  { tags: "long" },
  async ({ statuses }, { sandbox }) => {
    expect(await outcome(sandbox, await failingEndpoint(sandbox, statuses))).toBe("container");
  },
);

test("the error names the status of a credentials endpoint that keeps failing", { tags: "long" }, async ({
  sandbox,
}) => {
  expect(await outcome(sandbox, await failingEndpoint(sandbox, [503, 503, 503, 503]))).toMatch(
    /^cannot get AWS credentials: the container credentials endpoint keeps failing: .*503$/,
  );
});
