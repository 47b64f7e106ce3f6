import type { Resource } from "./cloud-world.ts";

export type InstanceState = "pending" | "running" | "stopping" | "stopped" | "shutting-down" | "terminated";

export interface Device {
  readonly device: string;
  readonly sizeGb: number;
  readonly type: string;
  readonly isEncrypted: boolean;
  readonly deleteOnTermination: boolean;
}

/** A parsed RunInstances request, validated as far as possible without other resources. */
export interface Launch {
  readonly type: string;
  readonly imageId: string;
  readonly token: string | null;
  /** If null, an interface is created in the subnet and deleted with the instance. */
  readonly interfaceId: string | null;
  readonly subnetId: string | null;
  readonly keepsInterface: boolean;
  /** The zone that the request requires, if any. */
  readonly zone: string | null;
  readonly profile: { readonly Name?: string | undefined; readonly Arn?: string | undefined } | null;
  readonly metadata: {
    readonly HttpTokens: "optional" | "required";
    readonly HttpPutResponseHopLimit: number;
  };
  /** The user data, decoded from base64. */
  readonly userData: string;
  readonly devices: readonly Device[];
  readonly instanceTags: Map<string, string>;
  readonly volumeTags: ReadonlyMap<string, string>;
}

export interface Instance extends Resource, Launch {
  readonly interfaceId: string;
  readonly zone: string;
  readonly subnetId: string;
  readonly vpcId: string;
  readonly launchedAt: number;
  state: InstanceState;
  /** When the instance last entered the state "running". */
  runningAt: number;
  /** `Server.InternalError: …` and the like. */
  stateReason: { readonly Code: string; readonly Message: string } | null;
  console: string;
}

/** How a launch fails. */
export interface Fate {
  readonly afterMs: number;
  readonly code: string;
  readonly message: string;
}
