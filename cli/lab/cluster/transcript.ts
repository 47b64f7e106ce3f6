import { quoted } from "../../support/terminal/shell-text.ts";
import type { SentCommand } from "./command-sender.ts";

/** A shell command with which a student can repeat an action of the lab, or a shell comment. */
export interface TranscriptStep {
  readonly line: string;
  readonly output?: string;
}

/** The transcript is limited, because a failing write is retried many times. */
const MAX_STEPS = 36;

/** Records the lab's actions in the style of a student's report: the nodes' start commands, curl commands and their responses. */
export class Transcript {
  /** The command line of each node. */
  readonly startLines = new Map<string, string>();
  /** The words with which each request begins. */
  curl = "curl";
  #steps: TranscriptStep[] = [];

  comment(text: string): void {
    this.#steps.push({ line: `# ${text}` });
  }

  /**
   * Reserves a position in the transcript when a command is sent. Returns a callback that fills in the request and its
   * response.
   */
  sending(url: string): (sent: Omit<SentCommand, "isUnexplained">) => void {
    const steps = this.#steps;
    const at = steps.push({ line: "" }) - 1;
    return ({ outcome, path, body, text }) => {
      if (outcome === "no-route") return;
      const line = `${this.curl} -X POST ${quoted(url + path)} -H "Content-Type: application/json" -d ${quoted(body)}`;
      steps[at] = { line, output: text };
    };
  }

  status(url: string, reply: string, path = "/status"): void {
    this.#steps.push({ line: `${this.curl} ${quoted(url + path)}`, output: reply });
  }

  /** The steps since the last call, without repetitions. */
  take(): TranscriptStep[] {
    const steps = this.#steps.filter(
      ({ line, output }, at, all) =>
        line !== "" && (line !== all[at - 1]?.line || output !== all[at - 1]?.output),
    );
    this.#steps = [];
    if (steps.length <= MAX_STEPS) return steps;
    const gap = { line: `# … ${steps.length - MAX_STEPS} more steps` };
    return [...steps.slice(0, MAX_STEPS / 2), gap, ...steps.slice(-MAX_STEPS / 2)];
  }
}
