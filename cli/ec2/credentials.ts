import { fromHttp } from "@aws-sdk/credential-provider-http";
import { fromIni } from "@aws-sdk/credential-provider-ini";
import { defaultProvider } from "@aws-sdk/credential-provider-node";
import { RaftLiteError } from "../../shared/errors.ts";

type CredentialProvider = ReturnType<typeof fromIni>;

/** The SDK's message after all sources of its default chain have failed, for any reason. */
export const NO_SOURCE = "Could not load credentials from any providers";

/**
 * Finds credentials in the order of the AWS CLI. The SDK's default chain differs in two ways. It prefers AWS_PROFILE to keys
 * in the environment. And after a source has failed, it drops the reason and tries the next, which may be another account's.
 */
export const findCredentials: CredentialProvider = (caller) =>
  fromFirstSource(caller).catch((error: Error) => {
    throw isFinalRefusal(error) ? asSourceError(error) : error;
  });

/** STS has refused a role, or a token's file cannot be read. Errors of the network and throttling stay, so they are retried. */
function isFinalRefusal(error: Error & { $fault?: string; path?: string }): boolean {
  return error.path !== undefined || (error.$fault === "client" && !error.name.startsWith("Throttl"));
}

/** The SDK passes such an error on unchanged, so it would count as a refusal of the request that needed the credentials. */
function asSourceError(cause: Error): Error {
  const message = cause.name === "Error" ? cause.message : `${cause.name}: ${cause.message}`;
  return Object.assign(new Error(message, { cause }), { name: "CredentialsProviderError" });
}

const fromFirstSource: CredentialProvider = async (caller) => {
  const keys = keysInEnvironment();
  if (keys !== null) return keys;
  const named = process.env.AWS_PROFILE;
  try {
    return await fromIni()(caller);
  } catch (ofProfile) {
    const hasNone = `Could not resolve credentials using profile: [${named || "default"}]`;
    if (!(ofProfile instanceof Error && ofProfile.message.startsWith(hasNone))) throw ofProfile;
    // A profile may hold only a region.
    return (usesContainer() ? fromHttp() : defaultProvider())(caller).catch((error: Error) => {
      throw named && error.message === NO_SOURCE ? ofProfile : error;
    });
  }
};

function keysInEnvironment(): Awaited<ReturnType<CredentialProvider>> | null {
  const accessKeyId = process.env.AWS_ACCESS_KEY_ID;
  const secretAccessKey = process.env.AWS_SECRET_ACCESS_KEY;
  const sessionToken = process.env.AWS_SESSION_TOKEN;
  if (!accessKeyId) return null;
  if (secretAccessKey) return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
  const message = "AWS_ACCESS_KEY_ID is set, and AWS_SECRET_ACCESS_KEY is not: set both, or neither";
  throw new RaftLiteError("no-credentials", message);
}

function usesContainer(): boolean {
  // A web identity comes before the container's endpoint.
  if (process.env.AWS_WEB_IDENTITY_TOKEN_FILE) return false;
  return Boolean(
    process.env.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI || process.env.AWS_CONTAINER_CREDENTIALS_FULL_URI,
  );
}
