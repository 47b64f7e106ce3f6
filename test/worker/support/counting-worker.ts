import worker, { RaftGroup as PlainRaftGroup, RaftObject as PlainRaftObject } from "../../../worker/main.ts";
import { answerCounts, counted } from "./counted-objects.ts";

/** The Worker as it is, with its objects counted. */

export const RaftObject = counted("RaftObject", PlainRaftObject);
export const RaftGroup = counted("RaftGroup", PlainRaftGroup);

export default {
  async fetch(request: Request, env: object): Promise<Response> {
    return answerCounts(request) ?? (await worker.fetch(request, env));
  },
};
