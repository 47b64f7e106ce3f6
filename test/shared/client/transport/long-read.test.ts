import { expect, test } from "vitest";
import { createCaller } from "../../../../shared/client/caller.ts";
import { keysCall } from "../../../../shared/client/calls/reads.ts";
import { perform } from "../../../../shared/client/transport/perform.ts";
import { A, B, failure, success, useVirtualTimeInEachTest } from "../support.ts";

useVirtualTimeInEachTest();

/** Reads a list of 30 keys that arrives over 30 s. The response stalls after `stallsAfter` keys. */
function slowList(nodes: string[], isLong: boolean, stallsAfter = 30) {
  const fetch = async ({ url }: Request) => {
    if (!url.includes("/v1/kv")) return Response.json({});
    let sent = 0;
    const pull = async (controller: ReadableStreamDefaultController) => {
      await new Promise((resolve) => sent < stallsAfter && setTimeout(resolve, 1000));
      controller.enqueue(Buffer.from(`${sent === 0 ? "[" : ","}"${sent}"${++sent === 30 ? "]" : ""}`));
      if (sent === 30) controller.close();
    };
    return new Response(new ReadableStream({ pull }), { headers: { "x-consul-index": "1" } });
  };
  return perform(createCaller({ nodes, fetch }), { ...keysCall(""), isLong });
}

test.each([[[A]], [[A, B]]])(
  "a long read does not time out while its response keeps arriving: %j",
  async (nodes) => {
    expect((await success(slowList(nodes, true))).rows).toHaveLength(30);
    expect(await failure(slowList(nodes, true, 15))).toMatchObject({ code: "timeout" });
    expect(await failure(slowList(nodes, false))).toMatchObject({ code: "timeout" });
  },
);
