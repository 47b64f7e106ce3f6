import worker, { RaftObject as PlainRaftObject } from "../../../worker/main.ts";
import { silenceable, silenceRoute } from "./silence.ts";

/** The Worker, with a cluster whose nodes can be silenced. */

export const RaftObject = silenceable(PlainRaftObject);

export default {
  fetch: (request: Request, env: object) => silenceRoute(request) ?? worker.fetch(request, env),
};
