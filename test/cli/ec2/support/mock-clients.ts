import { EC2Client } from "@aws-sdk/client-ec2";
import { IAMClient } from "@aws-sdk/client-iam";
import { S3Client } from "@aws-sdk/client-s3";
import { ServiceQuotasClient } from "@aws-sdk/client-service-quotas";
import { SSMClient } from "@aws-sdk/client-ssm";
import { STSClient } from "@aws-sdk/client-sts";
import type { ServiceName } from "./cloud-errors.ts";
import type { Answered, FakeCloud } from "./fake-cloud.ts";

const CLIENTS: Readonly<Record<ServiceName, { readonly prototype: object }>> = {
  ec2: EC2Client,
  iam: IAMClient,
  s3: S3Client,
  ssm: SSMClient,
  sts: STSClient,
  "service-quotas": ServiceQuotasClient,
};

interface Command {
  readonly input: object;
}

/**
 * Routes all SDK clients in this process, including the product's, to a fake cloud until `restore`. No request reaches the
 * network: an operation that is not modelled is rejected. A mocking library would record every call, which takes longer than
 * everything else in a few thousand runs.
 */
export function mockClients(cloud: FakeCloud): { restore(): void } {
  for (const [service, { prototype }] of Object.entries(CLIENTS)) {
    // The real `send` is inherited, so deleting this override restores it.
    const send = (command: Command): Promise<Answered> => {
      const operation = command.constructor.name.replace(/Command$/, "");
      return sendAsSdk(cloud, service as ServiceName, operation, command.input);
    };
    Object.defineProperty(prototype, "send", { value: send, configurable: true });
  }
  return {
    restore: () => {
      for (const { prototype } of Object.values(CLIENTS)) Reflect.deleteProperty(prototype, "send");
    },
  };
}

/** Retries as the SDK does after a network error or throttling: up to four attempts in all. */
async function sendAsSdk(
  cloud: FakeCloud,
  service: ServiceName,
  operation: string,
  input: object,
): Promise<Answered> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await cloud.handle(service, operation, input);
    } catch (error) {
      if (attempt === SDK_ATTEMPTS || !isRetriedBySdk(error)) throw error;
      await cloud.clock.sleep(100 * 2 ** attempt);
    }
  }
}

const SDK_ATTEMPTS = 4;

function isRetriedBySdk(error: unknown): boolean {
  const { name, code, $metadata } = error as {
    name: string;
    code?: string;
    $metadata?: { httpStatusCode?: number };
  };
  if (code === "ECONNRESET" || /Throttling|RequestLimitExceeded|SlowDown|TooManyRequests/.test(name))
    return true;
  return [500, 502, 503, 504].includes($metadata?.httpStatusCode ?? 0);
}
