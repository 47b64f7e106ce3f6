import { fromBase64 } from "../../base64.ts";
import type { RequestOptions } from "../../node/api.ts";
import { quote } from "../../store/commands/quote.ts";
import { FLAGS_RANGE, parseFlags } from "../../store/flags.ts";
import type { TransactionResult, TransactionStep } from "../../store/locks/transaction.ts";
import {
  checkSteps,
  encodeTransaction,
  isOfPrefix,
  isRead,
  MAX_STEPS,
  TRANSACTION_SCHEMA,
  VERBS,
} from "../../store/locks/transaction.ts";
import type { GuardPlace } from "../../stray-guard.ts";
import type { Unchecked } from "../access/checks.ts";
import { checkedSteps, unchecked } from "../access/checks.ts";
import { clientCommand } from "../command/client-command.ts";
import type { LockContext, RoutedRequest, RouteHandler } from "../context.ts";
import { withBody } from "../context.ts";
import { httpError } from "../http-error.ts";
import { badField, bodyText, parseArray } from "../json.ts";
import { jsonArrayBody } from "../json-array.ts";
import { currentIndex } from "../kv/consul-index.ts";
import { isStaleRead } from "../kv/kv-parameters.ts";
import { readHeaders, rowText } from "../kv/kv-reply.ts";
import { checkStaleRead } from "../kv/read-route.ts";
import { refuseStrayParameters } from "../kv/write-guards.ts";
import { JSON_TYPE, jsonText } from "../reply.ts";
import { AnyCase } from "./any-case.ts";

const EXAMPLE = '[{"KV":{"Verb":"set","Key":"x","Value":"NQ=="}},{"KV":{"Verb":"get","Key":"y"}}]';
/** One part of a read-ahead takes all the steps that the pacer allows in a turn. */
const STEPS_PER_PART = 512;

const advice =
  'a transaction takes "Index" in "KV" with the verbs cas, delete-cas and check-index, and "Session" with lock, unlock and check-session';
const OUTSIDE_KV: GuardPlace = { reads: [], advice };
const KV: GuardPlace = { reads: ["index", "session"], advice };

/** PUT /v1/txn, as Consul: all operations or none. One that only reads leaves no entry in the log. */
export function transactionRoute(context: LockContext): RouteHandler {
  const prepare = async (request: RoutedRequest, options: RequestOptions) => {
    const named = parseSteps(await withBody(context, request, bodyText));
    const steps = await checkedSteps(context, request, named);
    if (!steps.every(isRead)) {
      refuseStrayParameters(request, OUTSIDE_KV);
      return encodeTransaction(steps);
    }
    const isStale = isStaleRead(request);
    if (!isStale) await context.node.read(options);
    else for (const step of steps) checkStaleRead(context.node, step.key, isOfPrefix(step));
    return await answer(context, { ...(await read(context, steps)), isStale });
  };
  return clientCommand(context, TRANSACTION_SCHEMA, prepare, ({ result, index }) =>
    answer(context, {
      result: result as TransactionResult,
      index: Math.min(index, currentIndex(context)),
      isWrite: true,
    }),
  );
}

interface TransactionOutcome {
  readonly result: TransactionResult;
  /** A client that waits for changes after this index misses none. */
  readonly index: number;
  readonly isWrite?: true;
  readonly isStale?: boolean;
}

async function read(context: LockContext, steps: readonly TransactionStep[]): Promise<TransactionOutcome> {
  const { store, pacer } = context;
  // The result reflects the store at this index or a later one.
  const index = currentIndex(context);
  for (const parts = store.readTransaction(steps); ; ) {
    await pacer.turn();
    let taken = STEPS_PER_PART;
    try {
      const { value: result } = parts.next();
      if (!result) continue;
      taken = steps.length + result.rows.length;
      return { result, index };
    } finally {
      pacer.done(taken);
    }
  }
}

async function answer(
  context: LockContext,
  { result: { rows, errors, token }, index, isWrite, isStale }: TransactionOutcome,
): Promise<Response> {
  const { host, pacer } = context;
  const headers = { "content-type": JSON_TYPE, ...readHeaders(context, index, isStale) };
  if (errors.length > 0) {
    const Errors = errors.map(({ position, message }) => ({ OpIndex: position, What: message }));
    const refused = { ...headers, "raft-code": "rolled-back", "raft-outcome": "none" };
    return host.respond(jsonText({ Results: null, Errors }), { status: 409, headers: refused });
  }
  function* texts(): Generator<string, void> {
    for (const row of rows) yield `{"KV":${rowText(row, true)}}`;
  }
  await pacer.turn();
  const body = jsonArrayBody(texts(), pacer, { before: '{"Results":', behind: ',"Errors":null}' });
  // A host must not refuse this answer for its size: the client would take that for a write that was not carried out.
  const done = {
    ...headers,
    ...(isWrite && { "raft-outcome": "applied" }),
    ...(token !== undefined && { "raft-lock-token": String(token) }),
  };
  return host.respond(body, { status: 200, headers: done });
}

function parseSteps(text: string): Unchecked<readonly TransactionStep[]> {
  const list = parseArray(text, EXAMPLE);
  if (list.length > MAX_STEPS) {
    const message = `Transaction contains too many operations (${list.length} > ${MAX_STEPS})`;
    throw httpError(413, "transaction-too-large", message);
  }
  const steps = list.map(parseStep);
  checkSteps(steps);
  return unchecked(steps);
}

function parseStep(operation: unknown, position: number): TransactionStep {
  const what = `operation ${position}`;
  const outer = new AnyCase(operation, what);
  const kv = outer.get("KV");
  if (kv === undefined) throw badField(`${what} has no "KV": there are no nodes, services and checks here`);
  const fields = new AnyCase(kv, what);
  outer.refuseStrayGuards(OUTSIDE_KV);
  fields.refuseStrayGuards(KV);
  const name = fields.text("Verb");
  const verb = VERBS.find((known) => known === name);
  if (verb === undefined) {
    const message = `unknown KV verb ${quote(name)} in ${what}: the verbs are ${VERBS.join(", ")}`;
    throw httpError(400, "unknown-verb", message);
  }
  const value = fromBase64(fields.text("Value"));
  if (value === null) throw fields.wrong("Value", "base64");
  const flags = parseFlags(fields.digits("Flags") || "0");
  if (flags === null) throw fields.wrong("Flags", FLAGS_RANGE);
  const digits = fields.digits("Index") || "0";
  if (!/^\d+$/.test(digits)) throw fields.wrong("Index", "a whole number from 0");
  const index = Math.min(Number(digits), Number.MAX_SAFE_INTEGER);
  const session = fields.text("Session", 64).toLowerCase();
  // Go clients send an index of 0 with every verb, so that counts as left out.
  if (index !== 0 && (verb === "set" || verb === "delete" || verb === "delete-tree"))
    throw badField(`${what}: "Index" does not guard the verb ${verb}: ${advice}`);
  return { verb, key: fields.text("Key"), value, ...flags, index, session };
}
