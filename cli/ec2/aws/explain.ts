import { messageOf, RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";
import { ec2Line } from "../plan/names.ts";
import { NO_SOURCE } from "./credentials.ts";

/** The request that failed, for a message that says what to do. */
export interface ErrorContext {
  /** The request's IAM action, such as `ec2:RunInstances`. */
  readonly action: string;
  readonly cluster: string;
  readonly region: string;
  /** What was requested: "a t3.small in us-east-1a for A". */
  readonly subject?: string | undefined;
}

/** Returns the AWS error that `explain` has wrapped, or `error` itself. */
export function rawError(error: unknown): unknown {
  return error instanceof RaftLiteError && "action" in error.details ? error.cause : error;
}

/** Returns the code of a plain or wrapped AWS error, such as `InvalidGroup.Duplicate`, or "" for a value that is not an error. */
export function awsCode(error: unknown): string {
  const raw = rawError(error);
  return raw instanceof Error ? raw.name : "";
}

/** Returns the HTTP status of an AWS error, or 0 if there was no response. */
export function httpStatus(error: unknown): number {
  const metadata = (rawError(error) as { $metadata?: { httpStatusCode?: number } } | null)?.$metadata;
  return metadata?.httpStatusCode ?? 0;
}

const THROTTLED =
  /^(RequestLimitExceeded|Throttling|ThrottlingException|ThrottledException|EC2ThrottledException|TooManyRequestsException|RequestThrottled|RequestThrottledException|SlowDown|PriorRequestNotComplete|BandwidthLimitExceeded)$/;
/** Another operation on the same resource is not finished. S3 says so for a while after a bucket was deleted. */
const BUSY = /^(OperationAborted|TooManyUpdates|ConcurrentModification(Exception)?|ConcurrentTagAccess)$/;
const TRANSIENT_AWS_ERRORS =
  /^(InternalError|InternalFailure|InternalServerError|ServiceUnavailable|Unavailable)$/;

/** Whether AWS is throttling or busy, so that the request should be retried later. */
export function isThrottled(error: unknown): boolean {
  return THROTTLED.test(awsCode(error)) || BUSY.test(awsCode(error));
}

/** Whether the error is a server error of AWS, which may be temporary. */
export function isFailing(error: unknown): boolean {
  return TRANSIENT_AWS_ERRORS.test(awsCode(error)) || httpStatus(error) >= 500;
}

export const PROFILE_ADVICE =
  "if the account cannot create roles, pass --instance-profile NAME to use an existing profile (in a Learner Lab: LabInstanceProfile)";

/** The actions that `up` needs only for a role of the cluster's own. */
export const OWN_ROLE_ACTIONS =
  /^iam:((Get|Create|Tag)(Role|InstanceProfile)|PutRolePolicy|AddRoleToInstanceProfile)$/;

/** The policy by which a Learner Lab revokes the credentials of a session that has ended. */
const LAB_ENDED = /\bvoc-cancel-cred\b/;

const DENIED = /^(UnauthorizedOperation|AccessDenied|AccessDeniedException|UnauthorizedException|Forbidden)$/;
const EXPIRED = /^(ExpiredToken|ExpiredTokenException|RequestExpired|TokenRefreshRequired)$/;
const NOT_ACCEPTED =
  /^(AuthFailure|InvalidClientTokenId|UnrecognizedClientException|SignatureDoesNotMatch|InvalidAccessKeyId|InvalidSignatureException|IncompleteSignature|OptInRequired)$/;
const UNREACHABLE: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: "connection reset",
  EHOSTUNREACH: "no route to host",
  ENETUNREACH: "network is unreachable",
  ETIMEDOUT: "timed out",
  TimeoutError: "timed out",
};

/** A limit that another command may get around. It is in an error's `details.limit`, for advice.ts. */
type LimitKind = "vcpus" | "instance-type" | "addresses";

type Explanation = readonly [code: string, message: string, limit?: LimitKind | undefined];

export const MORE_VCPUS = 'request an increase in Service Quotas ("Running On-Demand Standard instances")';
export const MORE_ADDRESSES =
  'release some, or request an increase in Service Quotas ("EC2-VPC Elastic IPs")';

/** Wraps an SDK error in a one-line error that says what happened and what to do. Returns RaftLiteErrors unchanged. */
export function explain(error: unknown, context: ErrorContext): RaftLiteError {
  if (error instanceof RaftLiteError) return error;
  const [code, message, limit] = explanation(error, context);
  return new RaftLiteError(code, message, {
    cause: error,
    details: { action: context.action, ...(limit && { limit }) },
  });
}

function explanation(error: unknown, context: ErrorContext): Explanation {
  const { action, region } = context;
  const code = awsCode(error);
  const said = firstLine(error);
  if (code === "CredentialsProviderError" || code === "TokenProviderError") {
    if (/expired/i.test(said)) {
      return ["credentials-expired", `your AWS session has expired: ${said}`];
    }
    // Keep all lines of the message, because the output of a credential_process follows the first line.
    const reason = printable((error as Error).message.trim().replace(/\s*\n\s*/g, ": "));
    if (reason !== NO_SOURCE) return ["no-credentials", `cannot get AWS credentials: ${reason}`];
    return [
      "no-credentials",
      "no AWS credentials were found: set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or sign in with the AWS CLI",
    ];
  }
  const refusal = refusalOf(error, context);
  if (refusal !== null) return [refusal[0], `${refusal[1]}${awsReason(error)}`];
  const system = systemCode(error);
  if (system === "ENOTFOUND" || system === "EAI_AGAIN") {
    return [
      "region-unknown",
      `cannot resolve the AWS endpoint for ${region}: check the region name and your network connection`,
    ];
  }
  const unreachable = UNREACHABLE[system] ?? UNREACHABLE[code];
  if (unreachable !== undefined) return ["aws-unreachable", `cannot reach AWS in ${region}: ${unreachable}`];
  if (isThrottled(error)) {
    return [
      "aws-busy",
      `AWS is still throttling ${action} (${code}): run the command again later${awsReason(error)}`,
    ];
  }
  const limit = limitReached(code, context);
  if (limit !== null) return [limit[0], `${limit[1]}${awsReason(error)}`, limit[2]];
  if (action === "ec2:RunInstances" && /instance ?profile/i.test(said)) {
    return [
      "instance-profile-unusable",
      "EC2 cannot use the instance profile: check the --instance-profile name, " +
        `if you passed one; "aws iam list-instance-profiles" lists the profiles${awsReason(error)}`,
    ];
  }
  if (isFailing(error)) {
    return [
      "aws-failing",
      `${action} failed with an AWS error in ${region} (${code || said}): run the command again later${code && awsReason(error)}`,
    ];
  }
  return ["aws-error", `${action} failed: ${code}${code === "" ? "" : ": "}${said}`];
}

/** Explains an error about the caller's credentials or permissions. Returns null for any other error. */
function refusalOf(error: unknown, { action, cluster, region, subject }: ErrorContext): Explanation | null {
  const code = awsCode(error);
  const said = firstLine(error);
  if (LAB_ENDED.test(said)) {
    return [
      "credentials-expired",
      "the lab session has ended: restart the lab, then open a new CloudShell or set the lab's new credentials",
    ];
  }
  if (EXPIRED.test(code)) {
    return ["credentials-expired", "the AWS credentials have expired: sign in again, or set new ones"];
  }
  if (NOT_ACCEPTED.test(code)) {
    return [
      "credentials-refused",
      `AWS rejected the credentials in ${region} (${code}): ` +
        "check that they are correct and that the region is enabled for the account",
    ];
  }
  if (!DENIED.test(code) && httpStatus(error) !== 403) return null;
  const remedy = /explicit deny|service control policy/.test(said)
    ? "an account or organization policy denies it, so adding permissions will not help; " +
      `if the account is limited to one region and that is not ${region}, pass its region as --region; ` +
      "otherwise ask the administrator what is allowed"
    : "grant it to your IAM user or role; " +
      `\`${ec2Line("doctor", cluster, region)} --policy\` prints a policy with all required permissions`;
  return [
    "not-permitted",
    `not permitted: ${action}${alsoNeeded(error, action)}${subject === undefined ? "" : ` (${subject})`}: ` +
      (OWN_ROLE_ACTIONS.test(action) ? `${PROFILE_ADVICE}; otherwise ${remedy}` : remedy),
  ];
}

/** Returns AWS's own words as the end of a message, or "" if they add nothing to the error's code. */
export function awsReason(error: unknown): string {
  const said = firstLine(rawError(error));
  // The SDK's message for a response without a body is "UnknownError".
  return ["", "Unknown", "UnknownError", awsCode(error)].includes(said) ? "" : ` (AWS says: ${said})`;
}

/**
 * Returns a phrase that names the missing permission, if it differs from `action`. A launch, for example, also needs
 * `iam:PassRole`.
 */
function alsoNeeded(error: unknown, action: string): string {
  const said = error instanceof Error ? error.message : "";
  const needed = /not authorized to perform:? ([a-z0-9-]+:[A-Za-z]+)/.exec(said)?.[1] ?? action;
  return needed === action ? "" : `, which requires ${needed}`;
}

function limitReached(code: string, { region, subject = "it" }: ErrorContext): Explanation | null {
  switch (code) {
    case "InsufficientInstanceCapacity":
    case "InsufficientHostCapacity":
    case "InsufficientCapacity":
      return [
        "no-capacity",
        `AWS currently has no capacity for ${subject}: run the command again later`,
        "instance-type",
      ];
    case "Unsupported":
    case "UnsupportedOperation":
    case "InvalidInstanceType":
      return [
        "instance-type-not-offered",
        `AWS does not offer ${subject}: choose another --region`,
        "instance-type",
      ];
    case "AddressLimitExceeded":
      return [
        "quota-reached",
        `the account has reached its Elastic IP address quota in ${region}: ${MORE_ADDRESSES}`,
        "addresses",
      ];
    case "VcpuLimitExceeded":
    case "InstanceLimitExceeded":
      return [
        "quota-reached",
        `the account has reached its quota of running instances in ${region}: ${MORE_VCPUS}`,
        code === "VcpuLimitExceeded" ? "vcpus" : undefined,
      ];
    case "PendingVerification":
      return ["account-not-ready", `AWS is still verifying the account for ${region}: try again later`];
    case "Gateway.NotAttached":
      return [
        "no-internet-gateway",
        "the VPC has no internet gateway, which public addresses require: attach one",
        "addresses",
      ];
  }
  if (!/LimitExceeded|^TooMany/.test(code)) return null;
  return [
    "quota-reached",
    `the account has reached a quota in ${region} (${code}) for ${subject}: ` +
      "request an increase in Service Quotas, or delete unused resources",
  ];
}

/** The first line of an AWS error's message, without the encoded blob that some have. */
function firstLine(error: unknown): string {
  const line = messageOf(error).split("\n", 1)[0] ?? "";
  return printable(line.replace(/ ?Encoded authorization failure message: \S+/, "").trim());
}

/** The code of an error of Node's network functions, which the SDK may have wrapped. */
export function systemCode(error: unknown): string {
  for (let at = error, depth = 0; at instanceof Error && depth < 4; at = at.cause, depth++) {
    const { code, errors } = at as NodeJS.ErrnoException & { errors?: unknown[] };
    if (typeof code === "string" && /^E[A-Z_]+$/.test(code)) return code;
    const first = errors?.[0] as NodeJS.ErrnoException | undefined;
    if (typeof first?.code === "string") return first.code;
  }
  return "";
}
