import { setTimeout as sleep } from "node:timers/promises";
import { fromHttp } from "@aws-sdk/credential-provider-http";
import { fromIni } from "@aws-sdk/credential-provider-ini";
import { defaultProvider } from "@aws-sdk/credential-provider-node";
import { RaftLiteError } from "../../../shared/errors.ts";

type CredentialProvider = ReturnType<typeof fromIni>;

/** Timeouts in milliseconds, for the AWS SDK's request handler. */
interface Timeouts {
  readonly connectionTimeout: number;
  readonly socketTimeout: number;
}

/** The pause before each retry of the container's credentials endpoint. */
const RETRY_PAUSES_MS: readonly number[] = [200, 600, 1800];

/** The SDK's message after all sources of its default chain have failed, for any reason. */
export const NO_SOURCE = "Could not load credentials from any providers";

/**
 * Finds credentials in the order of the AWS CLI. The SDK's default chain alone could pick the wrong account, in two ways. It
 * prefers AWS_PROFILE to keys in the environment. And after a source has failed, it hides the error and tries the next
 * source.
 */
export function findCredentials(timeouts: Timeouts): CredentialProvider {
  return (caller) =>
    fromFirstSource(caller, timeouts).catch((error: Error) => {
      throw isFinalRefusal(error) ? asSourceError(error) : error;
    });
}

/**
 * Whether STS has denied a role, or a token file cannot be read. Network errors and throttling are not final, so they are
 * retried.
 */
function isFinalRefusal(error: Error & { $fault?: string; path?: string }): boolean {
  return error.path !== undefined || (error.$fault === "client" && !error.name.startsWith("Throttl"));
}

/**
 * Wraps an error as a CredentialsProviderError. Unwrapped, it would look like a rejection of the request that needed the
 * credentials.
 */
function asSourceError(cause: Error): Error {
  const message = cause.name === "Error" ? cause.message : `${cause.name}: ${cause.message}`;
  return Object.assign(new Error(message, { cause }), { name: "CredentialsProviderError" });
}

async function fromFirstSource(
  caller: Parameters<CredentialProvider>[0],
  timeouts: Timeouts,
): ReturnType<CredentialProvider> {
  const keys = keysInEnvironment();
  if (keys !== null) return keys;
  const named = process.env.AWS_PROFILE;
  // Pass the timeouts explicitly, because the SDK's single sign-on client does not inherit them.
  const options = { clientConfig: { requestHandler: timeouts } };
  try {
    return await fromIni(options)(caller);
  } catch (ofProfile) {
    const hasNone = `Could not resolve credentials using profile: [${named || "default"}]`;
    if (!(ofProfile instanceof Error && ofProfile.message.startsWith(hasNone))) throw ofProfile;
    // The profile may hold only a region, so try the other sources of credentials.
    const found = usesContainer() ? fromContainer(timeouts) : defaultProvider(options)(caller);
    return found.catch((error: Error) => {
      throw named && error.message === NO_SOURCE ? ofProfile : error;
    });
  }
}

/**
 * Fetches credentials from the container's endpoint, as in CloudShell, which sometimes answers 429 or 503. The SDK has one
 * setting for its pause before a retry and for a timeout that only prints a warning. So both are done here, and the SDK's
 * setting is ten times longer to avoid that warning.
 */
async function fromContainer({ connectionTimeout, socketTimeout }: Timeouts): ReturnType<CredentialProvider> {
  const withinMs = Math.min(connectionTimeout, socketTimeout);
  for (let attempt = 0; ; attempt++) {
    const request = fromHttp({ timeout: 10 * withinMs, maxRetries: 0 });
    const { promise: expired, resolve } = Promise.withResolvers<null>();
    const timer = setTimeout(resolve, withinMs, null);
    const outcome = await Promise.race([request().catch((error: Error) => error), expired]);
    clearTimeout(timer);
    if (outcome === null)
      throw asSourceError(new Error("the container credentials endpoint is not responding"));
    if ("accessKeyId" in outcome) return outcome;
    const pauseMs = RETRY_PAUSES_MS[attempt];
    if (pauseMs === undefined) {
      throw asSourceError(new Error(`the container credentials endpoint keeps failing: ${outcome.message}`));
    }
    await sleep(pauseMs);
  }
}

function keysInEnvironment(): Awaited<ReturnType<CredentialProvider>> | null {
  const accessKeyId = process.env.AWS_ACCESS_KEY_ID;
  const secretAccessKey = process.env.AWS_SECRET_ACCESS_KEY;
  const sessionToken = process.env.AWS_SESSION_TOKEN;
  if (!accessKeyId) return null;
  if (secretAccessKey) return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
  const message = "AWS_ACCESS_KEY_ID is set but AWS_SECRET_ACCESS_KEY is not: set both or neither";
  throw new RaftLiteError("no-credentials", message);
}

function usesContainer(): boolean {
  // A web identity token takes precedence over the container's credentials endpoint.
  if (process.env.AWS_WEB_IDENTITY_TOKEN_FILE) return false;
  return Boolean(
    process.env.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI || process.env.AWS_CONTAINER_CREDENTIALS_FULL_URI,
  );
}
