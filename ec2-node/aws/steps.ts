import type { BundleName, ClusterRecord, FoundInstance, IngressRule } from "./model.ts";
import type { NodeId } from "./names.ts";

/** A rule that this program makes. */
export type OwnRule = Exclude<IngressRule, { kind: "other" }>;

/** One change at AWS. Each may be repeated after a crash in the middle of it. */
export type Step =
  | { readonly kind: "write-record"; readonly record: ClusterRecord; readonly isNew: boolean }
  | { readonly kind: "create-secret" | "create-bucket" | "tag-bucket" }
  | { readonly kind: "write-certificate" | "delete-certificate" | "delete-ca" }
  | { readonly kind: "upload-bundle"; readonly bundle: BundleName }
  | { readonly kind: "create-role" | "write-role-policy" | "create-profile" | "add-role-to-profile" }
  | { readonly kind: "create-group"; readonly vpcId: string }
  | { readonly kind: "open-port" | "close-port"; readonly rule: OwnRule }
  | { readonly kind: "create-interface" | "record-address"; readonly node: NodeId }
  | { readonly kind: "allocate-address" | "associate-address"; readonly node: NodeId }
  | { readonly kind: "release-address"; readonly allocationId: string; readonly address: string }
  | { readonly kind: "create-volume"; readonly node: NodeId }
  | { readonly kind: "retire-volume"; readonly node: NodeId; readonly volumeId: string }
  | { readonly kind: "run-instance"; readonly node: NodeId }
  | { readonly kind: "start-instance"; readonly node: NodeId; readonly instanceId: string }
  | { readonly kind: "attach-volume"; readonly node: NodeId }
  | { readonly kind: "begin-replacement"; readonly node: NodeId; readonly instanceId: string }
  | { readonly kind: "end-replacement"; readonly node: NodeId }
  | {
      readonly kind: "terminate-instances";
      readonly instances: readonly Pick<FoundInstance, "id" | "node">[];
    }
  | { readonly kind: "delete-interface"; readonly interfaceId: string; readonly node: NodeId | null }
  | {
      readonly kind: "delete-volume";
      readonly volumeId: string;
      readonly node: NodeId | null;
      readonly sizeGb: number;
    }
  | { readonly kind: "delete-group"; readonly groupId: string }
  | { readonly kind: "delete-profile" | "delete-role" | "delete-bucket" | "delete-secret" | "delete-record" };

export type StepOf<Kind extends Step["kind"]> = Step & { readonly kind: Kind };

export interface Plan {
  readonly steps: readonly Step[];
  /** What differs from the wishes and is left as it is; a line each. */
  readonly notes: readonly string[];
  /** Nodes whose data is gone. They cannot come back, so no step is for them. */
  readonly lost: readonly NodeId[];
}
