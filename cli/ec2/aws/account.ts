import { createHash } from "node:crypto";
import type { EC2 } from "@aws-sdk/client-ec2";
import type { IAM } from "@aws-sdk/client-iam";
import type { S3 } from "@aws-sdk/client-s3";
import type { ServiceQuotas } from "@aws-sdk/client-service-quotas";
import type { SSM } from "@aws-sdk/client-ssm";
import { hasCode, RaftLiteError } from "../../../shared/errors.ts";
import type { Ec2Line, ResourceNames } from "../plan/names.ts";
import { ec2Line, resourceNames } from "../plan/names.ts";
import type { AwsClients } from "./clients.ts";
import { awsCode, explain, isFailing, isThrottled, rawError, systemCode } from "./explain.ts";
import type { Pace } from "./pace.ts";
import { requireRegion } from "./regions.ts";

/** How long a throttled request is retried, beyond the SDK's own attempts. */
const THROTTLED_MS = 120_000;
/** How long a request is retried after server errors of AWS. */
const FAILING_MS = 30_000;
/** How long a new resource may take to become visible throughout AWS. AWS documents seconds, but minutes have been seen. */
const SETTLE_MS = 120_000;

export interface AwsCallOptions {
  /**
   * Errors to retry, because a resource was just created or deleted. Matched against the error's code, and against `CODE:
   * MESSAGE`.
   */
  readonly notYet?: RegExp | undefined;
  /** What the request is about, for the error's message. */
  readonly subject?: string | undefined;
}

/**
 * A cluster's AWS account and region, its resource names, and the service clients. The clients retry while AWS is busy. They
 * throw one-line RaftLiteErrors, with the SDK's error as the cause.
 */
export class Account {
  /** The plain SDK clients, without this class's retries. */
  readonly clients: AwsClients;
  readonly region: string;
  readonly ec2: EC2;
  readonly iam: IAM;
  readonly s3: S3;
  readonly ssm: SSM;
  readonly quotas: ServiceQuotas;
  readonly pace: Pace;
  readonly cluster: string;
  readonly id: string;
  /** The AWS partition: `aws`, `aws-cn` or `aws-us-gov`. */
  readonly partition: string;
  /** ARN of the user or role that the credentials belong to. */
  readonly caller: string;
  readonly names: ResourceNames;
  /** The parameters that identify the cluster's bucket in S3 requests. */
  readonly bucket: { readonly Bucket: string; readonly ExpectedBucketOwner: string };

  private constructor(clients: AwsClients, pace: Pace, cluster: string, id: string, caller: string) {
    this.clients = clients;
    this.region = clients.region;
    const place = { cluster, region: this.region };
    this.ec2 = withRetries(clients.ec2, "ec2", place, pace);
    this.iam = withRetries(clients.iam, "iam", place, pace);
    this.s3 = withRetries(clients.s3, "s3", place, pace);
    this.ssm = withRetries(clients.ssm, "ssm", place, pace);
    this.quotas = withRetries(clients.quotas, "servicequotas", place, pace);
    this.pace = pace;
    this.cluster = cluster;
    this.id = id;
    this.caller = caller;
    this.partition = caller.split(":")[1] || "aws";
    this.names = resourceNames(cluster, id, clients.region);
    this.bucket = { Bucket: this.names.bucket, ExpectedBucketOwner: id };
  }

  /** Looks up the account of the credentials. Throws a one-line error if the credentials are missing or rejected. */
  static async open(clients: AwsClients, pace: Pace, cluster: string): Promise<Account> {
    const sts = withRetries(clients.sts, "sts", { cluster, region: clients.region }, pace);
    const identity = await sts.getCallerIdentity().catch(async (error: unknown) => {
      if (hasCode(error, "region-unknown")) await requireRegion(clients.region);
      throw error;
    });
    return new Account(clients, pace, cluster, identity.Account ?? "", identity.Arn ?? "");
  }

  /** Retries a request while a new resource is not visible yet, or an old resource is still in use. */
  async call<T>(request: () => Promise<T>, { notYet, subject }: AwsCallOptions): Promise<T> {
    try {
      return await repeat(this.pace, request, (error) => {
        const texts = [awsCode(error), `${awsCode(error)}: ${(rawError(error) as Error).message}`];
        return texts.some((text) => notYet?.test(text)) ? SETTLE_MS : 0;
      });
    } catch (error) {
      const action = error instanceof RaftLiteError ? error.details.action : undefined;
      if (subject === undefined || typeof action !== "string") throw error;
      throw explain(rawError(error), { action, cluster: this.cluster, region: this.region, subject });
    }
  }

  /** As `call`, but resolves with undefined for an error whose code is one of `codes`. */
  callIgnoring<T>(
    codes: RegExp,
    request: () => Promise<T>,
    options: AwsCallOptions = {},
  ): Promise<T | undefined> {
    const ignore = (error: unknown): undefined => {
      if (!codes.test(awsCode(error))) throw error;
    };
    return this.call(() => request().catch(ignore), options);
  }

  /** A command line for this cluster that the user can type. */
  readonly commandLine: Ec2Line = (words) => ec2Line(words, this.cluster, this.region);

  /** Returns an idempotency token (`ClientToken`), derived from `words` and unique to this cluster. */
  token(...words: readonly (string | number)[]): string {
    return createHash("sha256")
      .update(JSON.stringify([this.id, this.region, this.cluster, ...words]))
      .digest("hex")
      .slice(0, 48);
  }
}

/**
 * The IAM action of each S3 operation whose action has a different name.
 * @internal for tests
 */
export const S3_ACTIONS: Readonly<Record<string, string>> = {
  DeleteObjects: "DeleteObject",
  HeadBucket: "ListBucket",
  ListObjectVersions: "ListBucketVersions",
  ListObjectsV2: "ListBucket",
  PutPublicAccessBlock: "PutBucketPublicAccessBlock",
};

/**
 * Wraps a client so that it retries requests and explains errors. It replaces `send`, which all methods of a client
 * call.
 */
function withRetries<Client extends { send: (command: never) => unknown }>(
  client: Client,
  service: string,
  place: Pick<Account, "cluster" | "region">,
  pace: Pace,
): Client {
  const send = async (command: object): Promise<unknown> => {
    try {
      return await repeat(pace, async () => client.send(command as never), retryTimeoutMs);
    } catch (error) {
      const operation = command.constructor.name.replace(/Command$/, "");
      const action = (service === "s3" && S3_ACTIONS[operation]) || operation;
      throw explain(error, { ...place, action: `${service}:${action}` });
    }
  };
  return Object.create(client, { send: { value: send } });
}

function retryTimeoutMs(error: unknown): number {
  if (isThrottled(error)) return THROTTLED_MS;
  // Retry server errors and connection resets. The SDK retries them too, but earlier throttling of the same request may have
  // used up its attempts.
  return isFailing(error) || systemCode(error) === "ECONNRESET" ? FAILING_MS : 0;
}

/**
 * Retries a request with exponential backoff. `forMs` returns how long to retry an error, or 0 for no retry. The longest
 * limit seen so far applies.
 */
async function repeat<T>(
  pace: Pace,
  request: () => Promise<T>,
  forMs: (error: unknown) => number,
): Promise<T> {
  const started = pace.now();
  let maxMs = 0;
  for (let pauseMs = 1_000; ; pauseMs = Math.min(pauseMs * 2, 10_000)) {
    try {
      return await request();
    } catch (error) {
      const ms = forMs(error);
      maxMs = Math.max(maxMs, ms);
      if (ms === 0 || pace.now() - started >= maxMs) throw error;
      await pace.sleep(pauseMs);
    }
  }
}
