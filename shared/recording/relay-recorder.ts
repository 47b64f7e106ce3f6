import type { NodeRecorder } from "../replica/observe/recorder.ts";

/** A recorder that forwards every call to `recorder` through `relay`. `relay` may drop the call or catch its errors. */
export function relayRecorder(recorder: NodeRecorder, relay: (call: () => void) => void): NodeRecorder {
  return {
    opened: (opening) => relay(() => recorder.opened(opening)),
    worked: (work, entries) => relay(() => recorder.worked(work, entries)),
    durable: (number) => relay(() => recorder.durable(number)),
    applied: (index) => relay(() => recorder.applied(index)),
    served: (readIndex, reads) => relay(() => recorder.served(readIndex, reads)),
    stalled: () => relay(() => recorder.stalled()),
    stopped: () => relay(() => recorder.stopped()),
    failed: (error) => relay(() => recorder.failed(error)),
  };
}
