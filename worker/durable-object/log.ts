import { LogLines } from "../../shared/health/log/log-lines.ts";
import type { NodeEvent } from "../../shared/replica/observe/events.ts";
import type { Config } from "../config/config.ts";

export type DurableObjectLog = Pick<LogLines, "report" | "count" | "poll">;

/**
 * Creates the logger of a Durable Object's node, which appears as `name`. The platform stores logs, and shows them to people
 * who have no token. So commands and keys are logged only with RAFT_LOG=verbose, or with RAFT_CHAOS, which marks a
 * development cluster.
 */
export function durableObjectLog(
  name: string,
  { log, chaos }: Pick<Config, "log" | "chaos">,
): DurableObjectLog {
  const lines = new LogLines({
    id: name,
    format: log === "json" ? "json" : "text",
    verbose: log === "verbose",
    wallTime: () => Date.now(),
    write: (line) => console.log(line),
  });
  if (log === "verbose" || chaos) return lines;
  return {
    report: (event) => lines.report(withoutKey(event)),
    // Returning true tells the node that the command needs no log line. The node then creates no event for the command, and
    // never builds its text.
    count: () => true,
    poll: (now) => lines.poll(now),
  };
}

/** The events that a group's member does not log. They occur at every wake, so thousands of groups would flood the log. */
const ROUTINE: ReadonlySet<string> = new Set(["started", "quiet", "awake"]);

/** Creates the logger of a group's member, which logs only elections and problems unless RAFT_LOG=verbose. */
export function memberLog(name: string, { log }: Pick<Config, "log">): DurableObjectLog {
  const lines = durableObjectLog(name, { log, chaos: false });
  if (log === "verbose") return lines;
  return { ...lines, report: (event) => (ROUTINE.has(event.trace.type) ? undefined : lines.report(event)) };
}

/** Removes the store key from the message of a permission error. The event's `address` is the token's name. */
function withoutKey(event: NodeEvent): NodeEvent {
  const { now, trace } = event;
  if (trace.type !== "refused" || trace.code !== "forbidden" || trace.peer !== null) return event;
  const message = `Permission denied: ${trace.address} may not make this request (for details, set RAFT_LOG = "verbose" under [vars])`;
  return { now, trace: { ...trace, message } };
}
