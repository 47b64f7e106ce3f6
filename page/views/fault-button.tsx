import type { VNode } from "preact";
import type { FaultName } from "../shown.ts";

const NAMES = { stop: "Crash", start: "Start", cut: "Cut off", reconnect: "Reconnect" } as const;

interface FaultButtonProps {
  readonly fault: FaultName;
  readonly id: string;
  readonly onFault: (fault: FaultName) => void;
}

/**
 * A button that injects or ends a fault, such as a crash. One DOM element serves both actions, so the button keeps the focus
 * when its action changes.
 */
export function FaultButton({ fault, id, onFault }: FaultButtonProps): VNode {
  return (
    <button type="button" class="small" onClick={() => onFault(fault)}>
      {NAMES[fault]} {id}
    </button>
  );
}
