import { RaftLiteError } from "../../../shared/errors.ts";
import type { PlacedNode } from "./model.ts";
import type { Ec2Line, NodeName } from "./names.ts";
import { NODE_IDS } from "./names.ts";

export interface SubnetChoice {
  readonly subnetId: string;
  readonly zone: string;
}

export interface PlacementRequest {
  readonly nodes: number;
  /** Where nodes may be placed, in any order. */
  readonly subnets: readonly SubnetChoice[];
  /** The zones that offer the instance type. */
  readonly offered: ReadonlySet<string>;
  readonly instanceType: string;
  /** The zones of existing data volumes. Their nodes are placed there, because a volume cannot move. */
  readonly kept: ReadonlyMap<NodeName, string>;
  readonly line: Ec2Line;
}

export const MIN_ZONES = 3;

/**
 * Spreads nodes over at least three zones, so that the loss of one zone leaves a majority. Fills the zones in alphabetical
 * order, and uses the subnet with the lowest id in each. Throws a one-line error if there are fewer than three zones.
 */
export function placeNodes({
  nodes,
  subnets,
  offered,
  instanceType,
  kept,
  line,
}: PlacementRequest): PlacedNode[] {
  const others = NODE_IDS.filter((id) => !kept.has(id));
  const ids = [...kept.keys(), ...others].slice(0, nodes).sort();
  const subnetOf = new Map<string, string>();
  for (const { subnetId, zone } of subnets) {
    const other = subnetOf.get(zone);
    if (other === undefined || subnetId < other) subnetOf.set(zone, subnetId);
  }
  const zones = [...subnetOf.keys()].sort();
  const usable = zones.filter((zone) => offered.has(zone));
  if (zones.length < MIN_ZONES) {
    throw new RaftLiteError(
      "too-few-zones",
      `three zones are required so that a majority survives the loss of one, but the subnets are in ${zones.join(", ") || "none"}: ` +
        "pass --subnets with subnets in more zones, or choose another --region",
    );
  }
  if (usable.length < MIN_ZONES) {
    throw new RaftLiteError(
      "instance-type-not-offered",
      `${instanceType} is offered in ${usable.length === 0 ? "none" : `only ${usable.join(", ")}`} of ${zones.join(", ")}, but three zones are required: ` +
        "choose another --instance-type, such as t3.small, or another --region",
    );
  }
  const placed = new Map<NodeName, string>();
  const nodesIn = (zone: string): number => [...placed.values()].filter((one) => one === zone).length;
  for (const id of ids) {
    const zone = kept.get(id);
    if (zone === undefined) continue;
    if (!usable.includes(zone)) {
      throw new RaftLiteError(
        "zone-unusable",
        `the data volume of ${id} is in ${zone}, where there is no subnet or ${instanceType} is not offered: ` +
          "pass --subnets with a subnet in that zone, or choose another --instance-type",
      );
    }
    placed.set(id, zone);
  }
  for (const id of ids.filter((one) => !placed.has(one))) {
    const [emptiest = ""] = usable.toSorted((a, b) => nodesIn(a) - nodesIn(b));
    placed.set(id, emptiest);
  }
  const crowded = usable.find((zone) => nodesIn(zone) * 2 > nodes);
  if (crowded !== undefined) {
    throw new RaftLiteError(
      "zone-crowded",
      `the retained data volumes would put a majority of the nodes in ${crowded}: delete them with ` +
        `\`${line("destroy --delete-data")}\`, or choose another --name`,
    );
  }
  return ids.map((id) => {
    const zone = placed.get(id) ?? "";
    return { id, zone, subnetId: subnetOf.get(zone) ?? "", privateAddress: null };
  });
}
