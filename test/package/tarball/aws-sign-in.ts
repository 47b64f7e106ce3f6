import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import type { Sandbox } from "../../support/process/sandbox.ts";

/** The ways to sign in to AWS, and a mock of the services behind them. The SDK loads the code of each when it is used. */

const LATER = "2999-01-01T00:00:00Z";
const hash = (algorithm: string, name: string) => createHash(algorithm).update(name).digest("hex");
const keys = (id: string) => ({
  AccessKeyId: id,
  SecretAccessKey: "x",
  SessionToken: "x",
  Expiration: LATER,
});
const lowerKeys = (id: string) => ({ accessKeyId: id, secretAccessKey: "x", sessionToken: "x" });
const ROLE = "arn:aws:iam::123456789012:role/operator";
export const FORBIDDEN_ROLE = "arn:aws:iam::123456789012:role/forbidden";
const PROFILE = "aws_access_key_id = profile\naws_secret_access_key = x";

export interface CredentialSource {
  /** The lines of the default profile in ~/.aws/config. */
  readonly config?: string;
  /** The files to create, by their paths in the home directory. */
  readonly files?: Readonly<Record<string, string | object>>;
  readonly env?: (mock: string) => NodeJS.ProcessEnv;
}

/** The sources of credentials, by the id of the access key that each yields. */
export const CREDENTIAL_SOURCES: Readonly<Record<string, CredentialSource>> = {
  environment: { env: () => ({ AWS_ACCESS_KEY_ID: "environment", AWS_SECRET_ACCESS_KEY: "x" }) },
  profile: { files: { ".aws/credentials": `[default]\n${PROFILE}` } },
  process: {
    config: "credential_process = cat keys.json",
    files: { "keys.json": { Version: 1, ...keys("process") } },
  },
  AssumeRole: { config: `role_arn = ${ROLE}\nsource_profile = user\n[profile user]\n${PROFILE}` },
  AssumeRoleWithWebIdentity: {
    files: { token: "x" },
    env: () => ({ AWS_ROLE_ARN: ROLE, AWS_WEB_IDENTITY_TOKEN_FILE: "token" }),
  },
  container: { env: (mock) => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${mock}/container` }) },
  // The token has expired, so the SDK renews it first.
  "sso-renewed": {
    config: [
      "sso_session = work\nsso_account_id = 123456789012\nsso_role_name = operator",
      "[sso-session work]\nsso_region = us-east-1\nsso_start_url = http://127.0.0.1/start",
    ].join("\n"),
    files: {
      [`.aws/sso/cache/${hash("sha1", "work")}.json`]: {
        ...{ accessToken: "expired", expiresAt: "2000-01-01T00:00:00Z" },
        ...{ clientId: "x", clientSecret: "x", refreshToken: "x" },
      },
    },
  },
  login: {
    config: `login_session = ${ROLE}`,
    files: {
      [`.aws/login/cache/${hash("sha256", ROLE)}.json`]: {
        accessToken: { ...lowerKeys("login"), accountId: "123456789012", expiresAt: LATER },
        ...{ clientId: "x", refreshToken: "x", dpopKey: "x" },
      },
    },
  },
};

export interface SignedIn {
  /** For a command whose home is the sandbox's directory. It sends every request to the mock. */
  readonly env: NodeJS.ProcessEnv;
  /** The access keys that have asked for their identity. */
  readonly callers: readonly string[];
}

/** Sets up a source of credentials, and a mock that accepts them but permits nothing. */
export async function signIn(sandbox: Sandbox, source: CredentialSource): Promise<SignedIn> {
  const files = { ".aws/config": `[default]\n${source.config ?? ""}\n`, ...source.files };
  for (const [name, content] of Object.entries(files)) {
    const path = join(sandbox.directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
  }
  const callers: string[] = [];
  const server = createServer(async (request, response) => {
    const form = new URLSearchParams(await text(request));
    if (form.get("RoleArn") === FORBIDDEN_ROLE) {
      const error = { Type: "Sender", Code: "AccessDenied", Message: "the role does not trust this user" };
      response.writeHead(403).end(xml({ ErrorResponse: { Error: error } }));
      return;
    }
    const body = answer(request, form.get("Action"), callers);
    response.writeHead(body === null ? 403 : 200).end(body ?? "");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  sandbox.atEnd(() => server.close());
  const mock = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { env: { AWS_ENDPOINT_URL: mock, AWS_REGION: "us-east-1", ...source.env?.(mock) }, callers };
}

/** Returns the mock's response body, or null if the request is not permitted. */
function answer(
  { url = "", headers }: IncomingMessage,
  action: string | null,
  callers: string[],
): string | null {
  const result = (fields: object) => xml({ [`${action}Response`]: { [`${action}Result`]: fields } });
  if (action === "GetCallerIdentity") {
    callers.push(/Credential=([^/]+)/.exec(headers.authorization ?? "")?.[1] ?? "unsigned");
    return result({ Account: "123456789012", Arn: ROLE });
  }
  if (action?.startsWith("AssumeRole")) return result({ Credentials: keys(action) });
  if (url === "/container") return JSON.stringify({ ...keys("container"), Token: "x" });
  if (url === "/token") return JSON.stringify({ accessToken: "renewed", expiresIn: 3600 });
  if (!url.startsWith("/federation/credentials")) return null;
  const credentials = lowerKeys(`sso-${headers["x-amz-sso_bearer_token"]}`);
  return JSON.stringify({ roleCredentials: { ...credentials, expiration: Date.parse(LATER) } });
}

function xml(value: object | string): string {
  if (typeof value === "string") return value;
  return Object.entries(value)
    .map(([name, inner]) => `<${name}>${xml(inner)}</${name}>`)
    .join("");
}
