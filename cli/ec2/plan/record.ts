import { RaftLiteError } from "../../../shared/errors.ts";
import {
  count,
  flag,
  listOf,
  object,
  only,
  optional,
  orNull,
  text,
} from "../../../shared/recording/shape.ts";
import { fieldsOf, parseJson } from "../../../shared/util/json.ts";
import type { ClusterRecord } from "./model.ts";
import type { Ec2Line } from "./names.ts";
import { isNodeId } from "./names.ts";

const sha256 = (value: unknown): value is string => text(value) && /^[0-9a-f]{64}$/.test(value);
// The version becomes part of a URL and of an S3 key.
const nodeVersion = (value: unknown): value is string => text(value) && /^\d+\.\d+\.\d+$/.test(value);
const node = optional(object({ version: nodeVersion, sha256: object({ x64: sha256, arm64: sha256 }) }));
const bundle = object({ version: text, sha256, node });
const joins = optional(object({ replaces: orNull(isNodeId) }));
const stages = [
  object({ count, stage: only("asked"), oldInstance: orNull(text), oldVolumes: listOf(text) }),
  object({ count, stage: only("launched"), instance: text }),
  object({ count, stage: only("done") }),
];
const rejoin = optional((value): value is unknown => stages.some((isStage) => isStage(value)));
const isKnownFormat = (value: unknown): value is 1 | 2 => value === 1 || value === 2;
const isRecord = object({
  format: isKnownFormat,
  uid: text,
  vpcId: text,
  instanceType: text,
  dataGb: (value) => typeof value === "number",
  isPrivate: flag,
  instanceProfile: optional(text),
  hasTls: optional(flag),
  hasTokens: optional(flag),
  // The value becomes part of a shell command.
  backupTo: optional((value): value is string => text(value) && /^s3:\/\/[\w./=@+-]+$/.test(value)),
  backupAccount: optional((value): value is string => text(value) && /^\d{12}$/.test(value)),
  restore: optional(object({ sha256, node: isNodeId })),
  isRolledBack: flag,
  bundle,
  previousBundle: orNull(bundle),
  nodes: listOf(
    object({ id: isNodeId, subnetId: text, zone: text, privateAddress: orNull(text), joins, rejoin }),
  ),
});

/** Reads a cluster's record, which the SSM parameter `where` holds. Throws `record-unreadable`. */
export function readRecord(json: string, where: string, line: Ec2Line): ClusterRecord {
  const value = parseJson(json);
  if (isRecord(value)) return value as ClusterRecord;
  const { format } = fieldsOf(value);
  throw new RaftLiteError(
    "record-unreadable",
    typeof format === "number" && !isKnownFormat(format)
      ? `the SSM parameter ${where} was written by another version of raft-lite (format ${format}): use that version`
      : `the SSM parameter ${where} is not a valid cluster record and may have been edited manually: ` +
          `restore it from its SSM history, or delete it so that \`${line("up")}\` and \`destroy\` find the resources by their tags`,
  );
}
