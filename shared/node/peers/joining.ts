import { findMember, members } from "../../raft/quorum.ts";
import type { Configuration } from "../../raft/types.ts";
import type { Introduction } from "../wire/messages.ts";
import type { Refusal } from "./peer-refusals.ts";
import { refuse } from "./peer-refusals.ts";

/**
 * Why a cluster does not take in the node that asks for it; null when it does. `knowsChanges`: all members know how nodes join.
 * `address`: where the node says that it is.
 */
export function joinRefusal(
  configuration: Configuration,
  knowsChanges: boolean,
  { id, joins }: Introduction,
  address: string | null,
): Refusal | null {
  const no = (why: string) => refuse("join-refused", `node ${id} cannot join: ${why}`);
  if (!knowsChanges)
    return no(
      "a member runs a release that does not know how nodes join, or has not answered; upgrade or start it. The leader waits ten minutes for one that is away",
    );
  if (configuration.removed?.some((one) => one.id === id))
    return no(`a node of the name ${id} was removed from this cluster; give the new one a name of its own`);
  if (address === null) return no("it does not say where it is reached; start it with --advertise URL");
  const replaces = joins?.replaces;
  if (replaces === undefined || findMember(configuration, replaces) !== undefined) return null;
  const voters = members(configuration).map((member) => member.id);
  return no(`there is no voter ${replaces} that it could replace; there are ${voters.join(", ")}`);
}
