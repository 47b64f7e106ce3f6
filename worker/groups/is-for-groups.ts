import { RaftLiteError } from "../../shared/errors.ts";
import { DEFAULT_BINDING } from "../config/defaults.ts";
import { loadEnvironment } from "../config/load-environment.ts";
import { GROUPS_BINDING, GROUPS_PATH } from "./defaults.ts";

/**
 * Whether a request is for the groups, in a Worker that also serves a standalone cluster. If that cluster has a node named
 * `g`, paths under /g go to the node.
 */
export function isForGroups(request: Request, env: object): boolean {
  if (!(GROUPS_BINDING in env) || !`${new URL(request.url).pathname}/`.startsWith(`${GROUPS_PATH}/`))
    return false;
  const single = DEFAULT_BINDING in env ? loadEnvironment(env, DEFAULT_BINDING) : null;
  return (
    single === null ||
    single instanceof RaftLiteError ||
    !single.config.nodes.some(({ id }) => `/${id}` === GROUPS_PATH)
  );
}
