import type { Transport } from "../replica/ports.ts";
import { TransportError } from "../replica/ports.ts";

/** Wraps a transport so that every RPC fails with a timeout during a simulated partition (`RaftNode.cutOff`). */
export function cuttable(transport: Transport, isCutOff: () => boolean): Transport {
  return {
    post: (address, body, timeoutMs, queue) =>
      isCutOff()
        ? Promise.reject(new TransportError("timeout", "this node is cut off"))
        : transport.post(address, body, timeoutMs, queue),
    carriesBytes: (address) => transport.carriesBytes?.(address) ?? false,
    getsReceipts: (address) => transport.getsReceipts?.(address) ?? false,
    acceptsSlowly: (address, timeoutMs) => transport.acceptsSlowly?.(address, timeoutMs) ?? false,
    pipelines: (address, queue) => transport.pipelines?.(address, queue) ?? false,
    closeIdle: (address) => transport.closeIdle?.(address),
  };
}
