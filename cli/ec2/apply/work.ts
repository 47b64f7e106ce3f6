import type { ResourceType, TagSpecification } from "@aws-sdk/client-ec2";
import type { Tag } from "@aws-sdk/client-iam";
import type { Issuer } from "../../certs/issue.ts";
import type { Account } from "../aws/account.ts";
import type { FoundResources } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { CLUSTER_TAG, NODE_TAG } from "../plan/names.ts";

export interface VerifiedBackup {
  readonly file: string;
  readonly bytes: Uint8Array;
  /** 64 hexadecimal digits. */
  readonly sha256: string;
  readonly keys: number;
}

/** What the steps of a plan share. */
export interface ApplyContext {
  readonly account: Account;
  /** The cluster's known AWS resources. Each step of the plan records here what it has created, for use by later steps. */
  found: { -readonly [Part in keyof FoundResources]: FoundResources[Part] };
  /** The bundles and tarballs of Node that the plan uploads, by their SHA-256. */
  readonly archives: ReadonlyMap<string, Uint8Array>;
  readonly issuer: Issuer;
  /** The file of `up --restore`. */
  readonly backup: VerifiedBackup | undefined;
}

/** Returns a copy of the list, with `change` applied to the resource with this id. */
export function changed<T extends { id: string }>(all: readonly T[], id: string, change: Partial<T>): T[] {
  return all.map((one) => (one.id === id ? { ...one, ...change } : one));
}

/** Returns a resource's tags: its cluster, its node if it has one, and a name for the AWS console. */
export function tags(account: Account, node?: NodeName, more: Readonly<Record<string, string>> = {}): Tag[] {
  return Object.entries({
    [CLUSTER_TAG]: account.cluster,
    ...(node && { [NODE_TAG]: node }),
    Name: `raft-lite ${account.cluster}${node === undefined ? "" : ` ${node}`}`,
    ...more,
  }).map(([Key, Value]) => ({ Key, Value }));
}

/** Returns `tags` as a TagSpecification for EC2. */
export function tagged(ResourceType: ResourceType, ...of: Parameters<typeof tags>): TagSpecification {
  return { ResourceType, Tags: tags(...of) };
}
