import { createHandler } from "../../shared/http/handler.ts";
import type { ObserveReply } from "../../shared/http/observe/observe-reply.ts";
import type { Machine } from "../shared/node/support/machine.ts";

export async function observe({ node, store }: Machine, query = ""): Promise<ObserveReply> {
  return await (await createHandler(node, store)(new Request(`http://node/v1/observe?${query}`))).json();
}
