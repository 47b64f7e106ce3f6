import worker, { RaftGroup as PlainRaftGroup, RaftObject as PlainRaftObject } from "../../../worker/main.ts";
import { answerCounts, counted } from "./counted-objects.ts";

/** The unchanged Worker, with counters around its Durable Objects. */

export const RaftObject = counted("RaftObject", PlainRaftObject);
export const RaftGroup = counted("RaftGroup", PlainRaftGroup);

export default {
  async fetch(request: Request, env: object): Promise<Response> {
    return answerCounts(request) ?? (await worker.fetch(request, env));
  },
};
