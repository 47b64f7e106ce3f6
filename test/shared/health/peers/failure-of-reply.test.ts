import { expect, test } from "vitest";
import { failureOfReply } from "../../../../shared/peers/rpc-failure.ts";

test.for([502, 504, 521, 522, 530])(
  "status %i means that the peer is down, and not that it refuses",
  (status) => {
    expect(failureOfReply({ status, body: "error" }).isRefusal).toBe(false);
  },
);
