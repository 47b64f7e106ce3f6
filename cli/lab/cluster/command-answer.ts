import { fieldsOf } from "../../../shared/util/json.ts";
import type { JsonReply } from "../../support/cluster/http-json.ts";
import { messageText } from "../evidence/exchange.ts";

export interface CommandAnswer {
  /** `taken` means that the node has accepted the command, but does not claim that it is committed. */
  readonly outcome: "acknowledged" | "taken" | "failed" | "no-route";
  /** The response, formatted for display. */
  readonly text: string;
  /** Why the lab chose this outcome. undefined if there was no response. */
  readonly reason?: string;
  readonly result?: unknown;
}

const READINGS = {
  acknowledged: "committed",
  taken: "accepted, but not yet committed",
  failed: "not acknowledged",
  "no-route": "no such route",
} as const;

const NOT_YET = /append|accept|receiv|pending|queued|uncommitted|replicating|submitted|proposed/i;
const REFUSAL =
  /error|fail|timed?.?out|redirect|reject|refus|denied|abort|unavailable|invalid|unknown|retry|stepped|lost lead|leadership|\bnot?[ -]/i;
/** Response fields in which `false` means failure. */
const VERDICT_FIELDS = ["ok", "success", "result", "status", "accepted", "replicated", "applied"];
/**
 * Matches a response's claim that a command is committed. "Applied" counts too, because an entry is applied only after its
 * commit. Phrases such as "committed: false", "committed later" and "applied index" do not match.
 */
const COMMITTED =
  /(?<!last )\b(committ?ed|applied)\b(?!\W*(false|no|none|null|when|once|if|later|soon|only (when|once|if|after)|index|count|up to)\b|\s*[=:]\s*-?\d)/i;
/** Before "committed" in the same clause, these words negate or postpone it. */
const DENIAL =
  /\b(no|not|\w+n['’]t|(ca|wo|is|was|did|could)nt|cannot|never|nothing|non|fail\w*|unable|before|until|once|when|if|whether|unless|will|would|may|might|should|must|yet|a?wait\w*|be|being|gets?|getting)\b/i;

/** Interprets a node's response to a command. A response that says "committed" always counts as a commit. */
export function readAnswer({ status, body, text: raw = "" }: JsonReply): CommandAnswer {
  const fields = fieldsOf(body);
  const text = messageText(`HTTP ${status}`, JSON.stringify(body) ?? raw, 160);
  const read = (outcome: CommandAnswer["outcome"], reason: string) => ({
    outcome,
    text,
    reason,
    result: fields.result,
  });
  // Do not search a non-JSON error page for "committed", because the page may quote the program's source code.
  const claim = claimIn(body ?? (status < 300 ? raw : ""));
  if (claim !== null) return read("acknowledged", `the body says "${claim}"`);
  if (fields.code === "protected") return read("failed", messageText("", String(fields.detail), 500));
  if (status >= 300) return read("failed", `the status is ${status}`);
  const words = [body, fields.status, fields.result, fields.message, fields.msg]
    .filter((one) => typeof one === "string")
    .map(spaced)
    .join();
  const isEarly = status === 202 || NOT_YET.test(words);
  const refusal = isEarly ? words.replace(/not[ -](yet[ -])?committed/i, "") : words;
  const isFalse = body === false || VERDICT_FIELDS.some((name) => fields[name] === false);
  if (isFalse || fields.error || REFUSAL.test(refusal)) return read("failed", "the body reports a failure");
  if (status === 202) return read("taken", "the status is 202");
  if (body === undefined) return read("taken", 'the body is not JSON and does not say "committed"');
  if (fields.committed === false) return read("taken", '"committed" is false');
  const flags = Object.keys(fields).filter((name) => fields[name] === true);
  const early = new RegExp(`(${NOT_YET.source})[a-z]*`, "i").exec([words, ...flags].join())?.[0];
  if (early !== undefined) return read("taken", `the body says "${early}" rather than "committed"`);
  return read("acknowledged", `the status is ${status} and no failure is reported`);
}

/**
 * Returns the word with which a response body claims a commit, or null. Arrays are skipped, because they may list earlier
 * log entries, whose "committed" says nothing about this command.
 */
function claimIn(body: unknown): string | null {
  if (typeof body === "string") {
    for (const clause of spaced(body).split(/[.,;!()]|\bbut\b/i)) {
      const found = COMMITTED.exec(clause);
      if (found !== null && !DENIAL.test(clause.slice(0, found.index))) return found[0].toLowerCase();
    }
    return null;
  }
  if (Array.isArray(body)) return null;
  const claims = Object.entries(fieldsOf(body)).map(([name, value]) => claimIn(isYes(value) ? name : value));
  return claims.find((claim) => claim !== null) ?? null;
}

function isYes(value: unknown): boolean {
  return value === true || (typeof value === "string" && /^(true|yes)$/i.test(value));
}

/** Splits identifiers such as `NotLeader` and `not_leader` into words. */
function spaced(text: string): string {
  return text.replace(/_|(?<=[a-z])(?=[A-Z])/g, " ");
}

/** Formats a response together with the lab's interpretation of it. */
export function answerText({ outcome, text, reason }: CommandAnswer): string {
  if (reason === undefined) return text;
  return `${text}, which the lab treats as "${READINGS[outcome]}" because ${reason}`;
}
