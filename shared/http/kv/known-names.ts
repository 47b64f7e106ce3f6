import { CLUSTER_PARAMETER } from "../../protocol/cluster-headers.ts";
import { SENT_KEY } from "../../protocol/key-target.ts";
import { fieldsOf, parseJson } from "../../util/json.ts";
import { checkScope, SCOPE_PARAMETERS } from "../consul/scope.ts";
import type { RoutedRequest } from "../context.ts";
import type { HttpHost } from "../host.ts";
import { httpError } from "../http-error.ts";
import { badField } from "../json.ts";
import { CLIENT_BODY_LIMIT_BYTES, checkContentLength } from "../limits.ts";
import { badParameter } from "../parameters.ts";
import type { HttpRequest } from "../request.ts";
import { badExpiry, EXPIRY_ADVICE } from "./expiry.ts";

/** The parameters that each built-in write accepts. Any other may ask for a condition, an expiry or a preview, so it is refused. */

const OF_EVERY_WRITE: ReadonlySet<string> = new Set([
  "timeout",
  "token",
  SENT_KEY,
  ...SCOPE_PARAMETERS,
  // Consul's clients add these options of their configuration to every request. They mean nothing to a write there either.
  ...["consistent", "stale", "max_stale", "leader", "cached", "wait", "pretty"],
  ...["relay-factor", "near", "node-meta", "filter", "wan"],
]);

/** Consul's Go client takes the options of a read for a transaction and a transfer. Consul ignores them there too. */
const QUERY_OPTIONS = [
  "hash",
  "local-only",
  "connect",
  "merge-central-config",
  "global",
  "peer",
  "sameness-group",
];

export interface WriteForm {
  /** The route's own parameters. */
  readonly names: readonly string[];
  /** Names the right forms in a refusal. */
  readonly advice: string;
  readonly writesKeys?: true;
}

export const PUT: WriteForm = {
  names: ["cas", "flags", "expire-in", "acquire", "release", "result"],
  advice:
    "a put accepts ?cas=INDEX (0 if the key must not exist), ?expire-in=5m, ?flags=N, ?acquire=SESSION, " +
    "?release=SESSION and ?timeout=5s; the value is the request body",
};

export const DELETE: WriteForm = {
  writesKeys: true,
  names: ["cas", "recurse"],
  advice:
    "a delete accepts ?cas=INDEX, ?recurse and ?timeout=5s; " +
    "use /v1/txn to check a session, and PUT with ?expire-in=5m to delete a key later",
};

export const BATCH: WriteForm = {
  writesKeys: true,
  names: [],
  advice: `a batch accepts ?timeout=5s, "atomic" next to "ops", and "cas" inside an operation; for an expiry, ${EXPIRY_ADVICE}`,
};

export const COMMAND: WriteForm = {
  writesKeys: true,
  names: [],
  advice:
    'a command accepts ?timeout=5s and the field "cmd"; put a condition in the command, as in CAS x 5 6; ' +
    "for an expiry, use PUT /v1/kv/KEY?expire-in=5m",
};

export const PROGRAM_COMMAND: WriteForm = {
  names: [],
  advice: "a command accepts ?timeout=5s; everything else belongs in the command or its argument",
};

export const OBJECT_COMMAND: WriteForm = { ...PROGRAM_COMMAND, names: [CLUSTER_PARAMETER] };

export const TRANSACTION: WriteForm = {
  writesKeys: true,
  names: QUERY_OPTIONS,
  advice:
    'a transaction accepts ?timeout=5s; conditions belong in "KV", and only the get and check verbs change nothing',
};

export const NEW_SESSION: WriteForm = {
  names: [],
  advice: 'put the terms in the body, as in {"TTL":"15s"}',
};

export const TRANSFER: WriteForm = {
  names: ["id", "ID", "Id", "iD", ...QUERY_OPTIONS],
  advice: "a transfer accepts ?id=MEMBER and ?timeout=5s",
};

/** A write that its path describes completely, such as the deletion of a session, a member or a group. */
export const PATH_ONLY: WriteForm = { names: [], advice: "this request accepts only ?timeout=5s" };

/** Throws for a parameter or a conditional header that the write would ignore, and as `checkScope` does. */
export function checkWrite(
  request: Pick<RoutedRequest, "parameters" | "headers">,
  { names, advice, writesKeys }: WriteForm,
): void {
  const { parameters, headers } = request;
  // A shortcut: most writes have no parameter, or only the client library's timeout.
  if (headers.isOrdinary && parameters.size === Number(parameters.has("timeout"))) return;
  checkScope(request, { outcome: "none" });
  for (const header of ["If-Match", "If-None-Match"])
    if (headers.get(header) !== null)
      throw httpError(400, "bad-header", `the ${header} header is not supported: ${advice}`);
  for (const name of parameters.keys()) {
    if (names.includes(name) || OF_EVERY_WRITE.has(name)) continue;
    // With `wait`, `index` is an option of a blocking read. Alone, it is probably meant as a condition.
    if (name === "index" && parameters.has("wait")) continue;
    if (name === "expire-in")
      throw badExpiry(`?expire-in is not allowed in this request: ${writesKeys ? EXPIRY_ADVICE : advice}`);
    const shown = name.slice(0, 40);
    throw badParameter(shown, `unknown parameter ${JSON.stringify(shown)}: ${advice}`);
  }
}

/**
 * For a write that takes no body: rejects a body with a field, such as `{"cas":5}` or curl's `-d cas=5`. Any other body passes,
 * because Consul's clients send `{}` or `null`. Returns a promise only if there is a body to read.
 */
export function checkBodiless(
  host: HttpHost,
  request: HttpRequest,
  { advice }: WriteForm,
): Promise<void> | undefined {
  const mayHaveField =
    request.headers.get("content-length") === null
      ? (host.isChunked?.(request) ?? request.body !== null)
      : checkContentLength(request, CLIENT_BODY_LIMIT_BYTES) > "{}".length;
  if (!mayHaveField) return undefined;
  return Promise.resolve(host.readBody(request, CLIENT_BODY_LIMIT_BYTES)).then((body) => {
    const name = firstFieldOf(new TextDecoder().decode(body));
    if (name !== undefined) throw badField(unknownField(name, `${advice}; send no body`));
  });
}

function firstFieldOf(body: string): string | undefined {
  if (!/^\s*\{/.test(body)) return /^[\w-]+(?==.)/s.exec(body)?.[0];
  return Object.entries(fieldsOf(parseJson(body))).find(([, value]) => value !== null)?.[0];
}

export function unknownField(name: string, advice: string): string {
  return `unknown field ${JSON.stringify(name.slice(0, 40))}: ${advice}`;
}
