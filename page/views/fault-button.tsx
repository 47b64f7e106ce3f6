import type { VNode } from "preact";
import type { FaultName } from "../shown.ts";

const NAMES = { stop: "Crash", start: "Start", cut: "Cut off", reconnect: "Reconnect" } as const;

interface FaultButtonProps {
  readonly fault: FaultName;
  readonly id: string;
  readonly onFault: (fault: FaultName) => void;
}

/** A button that causes or ends a fault. It remains the same element when it switches between the two, and so keeps the focus. */
export function FaultButton({ fault, id, onFault }: FaultButtonProps): VNode {
  return (
    <button type="button" class="small" onClick={() => onFault(fault)}>
      {NAMES[fault]} {id}
    </button>
  );
}
