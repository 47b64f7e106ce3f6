import { createHandler } from "../../shared/http/handler.ts";
import type { Look } from "../../shared/http/look.ts";
import type { Machine } from "../node/support/machine.ts";

export async function lookAt({ node, store }: Machine, query = ""): Promise<Look> {
  return await (await createHandler(node, store)(new Request(`http://node/v1/observe?${query}`))).json();
}
