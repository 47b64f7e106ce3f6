import { wholeNumber } from "../../shared/config/numbers.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { NO_BACKUPS } from "../ec2/plan/names.ts";

/** Parsers for the flags of `raft-lite ec2`. Each throws a usage error for an invalid value. */

/** The largest gp3 volume. */
const MAX_VOLUME_GB = 16_384;
/** The limit of `--wait`: one day. */
const MAX_WAIT_SECONDS = 86_400;
const MAX_LINES = 10_000;

/**
 * Parses `--nodes`. Three nodes tolerate one failure, and five tolerate two. Even sizes are rejected, because they add no
 * fault tolerance.
 */
export function readNodes(text: string): 3 | 5 {
  if (text === "3") return 3;
  if (text === "5") return 5;
  throw usageError(`--nodes: expected 3 or 5, got "${text}"`);
}

/** Validates `--instance-type`, which has the form FAMILY.SIZE, such as `t3.small`. */
export function readInstanceType(text: string): string {
  if (/^[a-z0-9-]+\.[a-z0-9-]+$/.test(text)) return text;
  throw usageError(`--instance-type: "${text}" is not a valid instance type (for example, t3.small)`);
}

/** Validates `--instance-profile`, by IAM's rule for names. */
export function readInstanceProfile(text: string): string {
  if (/^[\w+=,.@-]{1,128}$/.test(text)) return text;
  const name = /^arn:.*:instance-profile\/(?:.*\/)?([^/]+)$/.exec(text)?.[1];
  throw usageError(
    name === undefined
      ? `--instance-profile: "${text}" is not a valid instance profile name (for example, LabInstanceProfile)`
      : `--instance-profile: "${text}" is an ARN; pass only the name, ${name}`,
  );
}

/** S3 keys have up to 1,024 bytes, and the cluster's record, which holds the prefix, up to 4,096. */
const MAX_PREFIX_LENGTH = 512;

/**
 * Validates `--backup-to`, and returns it without a final slash. The prefix is limited to characters that have no special
 * meaning in a shell or an IAM policy.
 */
export function readBackupTo(text: string): string {
  if (text.toLowerCase() === NO_BACKUPS) return NO_BACKUPS;
  const refuse = (problem: string) => usageError(`--backup-to: ${JSON.stringify(text)} ${problem}`);
  const [, bucket, path = ""] = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(\/.*)?$/.exec(text) ?? [];
  if (bucket === undefined)
    throw refuse("is not an S3 URL; pass a URL such as s3://my-bucket/backups, or none");
  if (/^raft-lite-.+-\d{12}-[a-z]+(-[a-z]+)+-\d+$/.test(bucket))
    throw refuse("is in a cluster's own bucket, which `ec2 destroy` empties; use another bucket");
  const prefix = path.replace(/\/$/, "");
  if (!/^(\/(?!\.\.?(\/|$))[\w.=@+-]+)*$/.test(prefix) || prefix.length > MAX_PREFIX_LENGTH) {
    throw refuse(
      `has an invalid prefix: use up to ${MAX_PREFIX_LENGTH} letters, digits and _ . = @ + -, ` +
        "with no repeated slashes and no folder named . or ..",
    );
  }
  return `s3://${bucket}${prefix}`;
}

/** Validates `--backup-account`. AWS's console shows an account ID with hyphens, so they are accepted. */
export function readBackupAccount(text: string): string {
  if (/^\d{4}(-?\d{4}){2}$/.test(text)) return text.replaceAll("-", "");
  throw usageError(`--backup-account: "${text}" is not an AWS account ID, which has 12 digits`);
}

export function readDataGb(text: string): number {
  return wholeNumber("--data-gb", text, 1, MAX_VOLUME_GB);
}

export function readSubnets(text: string): string[] {
  const ids = [...new Set(text.split(",").map((id) => id.trim()))];
  const wrong = ids.find((id) => !/^subnet-[0-9a-f]+$/.test(id));
  if (wrong === undefined) return ids;
  throw usageError(`--subnets: "${wrong}" is not a valid subnet ID (for example, subnet-0a1b2c3d4e5f60718)`);
}

export function readWait(text: string): number {
  return wholeNumber("--wait", text, 0, MAX_WAIT_SECONDS);
}

export function readLines(text: string): number {
  return wholeNumber("--lines", text, 1, MAX_LINES);
}
