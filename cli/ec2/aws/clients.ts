import { EC2 } from "@aws-sdk/client-ec2";
import { IAM } from "@aws-sdk/client-iam";
import { S3 } from "@aws-sdk/client-s3";
import { ServiceQuotas } from "@aws-sdk/client-service-quotas";
import { SSM } from "@aws-sdk/client-ssm";
import { STS } from "@aws-sdk/client-sts";
import { usageError } from "../../../shared/config/usage-error.ts";
import { findCredentials } from "./credentials.ts";

export type AwsClients = Awaited<ReturnType<typeof openClients>>;

/**
 * Creates the AWS clients. Credentials, region and endpoint are found as the AWS CLI finds them: in the environment,
 * `~/.aws`, single sign-on or an instance's role. `region` overrides the region. Throws a usage error if no region is set. A
 * request times out after `silenceMs` without data, even in the middle of its response.
 */
export async function openClients(region: string | undefined, silenceMs: number = 60_000) {
  // Read AWS_DEFAULT_REGION here, because the JavaScript SDK ignores it, unlike AWS's other SDKs.
  const wanted = region ?? process.env.AWS_REGION ?? process.env.AWS_DEFAULT_REGION;
  if (wanted && !/^[a-z]{2,}(?:-[a-z]+)+-\d+$/.test(wanted)) {
    throw usageError(`--region: "${wanted}" is not an AWS region (for example, us-east-1)`);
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
        `no region is set${cause}: pass --region with the region that your AWS console shows, or set AWS_REGION`,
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
