import { RaftLiteError } from "../../../shared/errors.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";

/** `raft-lite ec2 ca`: prints the certificate of the cluster's CA, which clients need. */
export function ca(options: CommonOptions, tools: Tools): Promise<number> {
  return DeployContext.run({ ...options, quiet: true }, tools, async (context) => {
    const { record, tls } = await context.existing();
    if (tls?.ca == null) {
      const why = record.hasTls
        ? `run \`${context.commandLine("up")}\` to create one`
        : "it was created without TLS";
      throw new RaftLiteError("no-ca", `the cluster ${options.name} has no CA: ${why}`);
    }
    if (options.json) context.document({ ca: tls.ca });
    else tools.stdout.write(tls.ca);
    return 0;
  });
}
