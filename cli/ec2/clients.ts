import { EC2 } from "@aws-sdk/client-ec2";
import { IAM } from "@aws-sdk/client-iam";
import { S3 } from "@aws-sdk/client-s3";
import { ServiceQuotas } from "@aws-sdk/client-service-quotas";
import { SSM } from "@aws-sdk/client-ssm";
import { STS } from "@aws-sdk/client-sts";
import { usageError } from "../../shared/config/usage-error.ts";
import { findCredentials } from "./credentials.ts";

export type AwsClients = Awaited<ReturnType<typeof openClients>>;

/**
 * Clients with the credentials, the region and the endpoint that the AWS CLI would find: environment, `~/.aws`, single
 * sign-on, an instance's role. `region` overrides what the SDK finds. Throws a usage error where no region is set.
 * A request is given up after `silenceMs` without a byte, also in the middle of its response.
 */
export async function openClients(region: string | undefined, silenceMs: number = 60_000) {
  // AWS_DEFAULT_REGION is read by AWS's other SDKs, but not by the one for JavaScript.
  const wanted = region ?? process.env.AWS_REGION ?? process.env.AWS_DEFAULT_REGION;
  if (wanted && !/^[a-z]{2,}(?:-[a-z]+)+-\d+$/.test(wanted)) {
    throw usageError(`--region: "${wanted}" is not a region of AWS, such as us-east-1`);
  }
  // Use `socketTimeout`, because the SDK's `requestTimeout` only prints a warning.
  const requestHandler = { connectionTimeout: 10_000, socketTimeout: silenceMs };
  const settings = {
    ...(wanted && { region: wanted }),
    credentials: findCredentials(requestHandler),
    maxAttempts: 4,
    requestHandler,
  };
  const hasOwnEndpoint = Boolean(process.env.AWS_ENDPOINT_URL || process.env.AWS_ENDPOINT_URL_S3);
  const ec2 = new EC2(settings);
  return {
    region: await ec2.config.region().catch(() => {
      const profile = process.env.AWS_PROFILE;
      const cause = profile ? ` (the profile ${profile} has none, or does not exist)` : "";
      throw usageError(
        `no region is set${cause}: give --region, such as --region us-east-1, or set AWS_REGION`,
      );
    }),
    ec2,
    iam: new IAM(settings),
    // Use path-style URLs with a custom endpoint, which rarely has a host name for each bucket.
    s3: new S3({ ...settings, forcePathStyle: hasOwnEndpoint }),
    ssm: new SSM(settings),
    sts: new STS(settings),
    quotas: new ServiceQuotas(settings),
  };
}
