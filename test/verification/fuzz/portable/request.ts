/** A fuzzed request as plain data, so that a failure prints exactly what was sent. */

export interface FuzzRequest {
  /** The position of the receiving node, modulo the number of nodes. */
  readonly node: number;
  readonly method: string;
  /** The path and query. Placeholders in `{{…}}` are filled in when the request is sent (tokens.ts). */
  readonly target: string;
  readonly headers: readonly (readonly [name: string, value: string])[];
  readonly body: FuzzBody;
}

export type FuzzBody =
  | null
  | { readonly text: string }
  | { readonly bytes: Uint8Array }
  /** Sent as JSON. A string that is a placeholder is replaced by its value, which may be a number. */
  | { readonly json: unknown }
  /** This many bytes of the letter x. */
  | { readonly length: number };

/** One step of a fuzzer run. */
export type Step =
  | ({ readonly type: "request" } & FuzzRequest)
  /** Time passes: waiting requests may end. */
  | { readonly type: "pass"; readonly ms: number }
  /** Transfers leadership by sending the message that a leader would send. */
  | { readonly type: "hand-over" };

/** A `FuzzRequest` with all placeholders filled in. */
export interface SentRequest {
  readonly method: string;
  readonly target: string;
  readonly headers: readonly (readonly [name: string, value: string])[];
  readonly body: Uint8Array | null;
}

export interface Reply {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: ReadonlyMap<string, string>;
  readonly bytes: Uint8Array;
}

const MAX_SHOWN_LENGTH = 400;

/** Formats a step on one line, similar to a command line. */
export function describeStep(step: Step): string {
  if (step.type === "pass") return `pass ${step.ms} ms`;
  if (step.type === "hand-over") return "hand over";
  const { node, method, target, headers, body } = step;
  const head = headers.map(([name, value]) => ` -H ${JSON.stringify(`${name}: ${value}`)}`).join("");
  return `@${node} ${method} ${cut(JSON.stringify(target))}${head}${describeBody(body)}`;
}

/** Formats a reply on one line, with control characters escaped. */
export function describeReply({ status, headers, bytes }: Reply): string {
  const names = [...headers].map(([name, value]) => `${name}: ${value}`).join(", ");
  return `${status} {${names}} ${cut(JSON.stringify(new TextDecoder().decode(bytes)))}`;
}

function describeBody(body: FuzzBody): string {
  if (body === null) return "";
  if ("length" in body) return ` (${body.length} bytes)`;
  if ("bytes" in body) return ` bytes [${cut(body.bytes.join(" "))}]`;
  return "text" in body ? ` ${cut(JSON.stringify(body.text))}` : ` json ${cut(JSON.stringify(body.json))}`;
}

function cut(text: string): string {
  if (text.length <= MAX_SHOWN_LENGTH) return text;
  return `${text.slice(0, MAX_SHOWN_LENGTH)}… (${text.length} characters)`;
}
