import { sentAs } from "../../replica/dedup/fingerprint.ts";
import type { CommandOutcome, ReadPoint, RequestOptions } from "../../replica/requests.ts";
import { resultToJson } from "../../replica/state-machine/result-json.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import { showValue } from "../../store/commands/results.ts";
import { acceptCommand } from "../../store/commands/text-commands.ts";
import type { Unchecked } from "../access/checks.ts";
import { checkedCommand, unchecked } from "../access/checks.ts";
import type { HttpContext, RouteContext, RoutedRequest, RouteHandler } from "../context.ts";
import { withBody } from "../context.ts";
import { badField, bodyText, kindOf, parseObject } from "../json.ts";
import type { WriteForm } from "../kv/known-names.ts";
import { COMMAND, checkWrite, PROGRAM_COMMAND, unknownField } from "../kv/known-names.ts";
import { pacedValueReads } from "../kv/value-reads.ts";
import { jsonReply } from "../reply.ts";
import { answerCommitted, clientCommand, submit } from "./client-command.ts";

type CommandBody = Readonly<Record<string, unknown>>;

/**
 * POST /command, the route for text commands that `raft-lite lab` uses. A GET command is a linearizable read and writes no
 * log entry. Every other command is committed before the response.
 */
export function commandRoute(context: HttpContext): RouteHandler {
  const { node, store } = context;
  const paced = pacedValueReads(context);
  return textRoute(context, async (request, options) => {
    const { text, body } = await readCommand(context, request, '{"cmd":"SET x=5"}');
    const { command, bytes } = checkedCommand(request, parseCommand(request, text, body));
    if (command.verb !== "GET") return bytes;
    const point = await node.read({ ...options, keys: [{ key: command.key, isPrefix: false }] });
    return paced(() => {
      const found = store.get(command.key);
      return answer(context, { ...point, result: found === null ? null : showValue(found.value) });
    });
  });
}

/** POST /command for a custom state machine. Every command is committed to the log. */
export function textCommandRoute(
  context: RouteContext,
  acceptText: (text: string) => Uint8Array,
): RouteHandler {
  const respond = (outcome: CommandOutcome) =>
    answer(context, { ...outcome, result: JSON.parse(resultToJson(outcome.result) ?? "null") });
  const prepare = async (request: RoutedRequest, options: RequestOptions) => {
    const { text, body } = await readCommand(context, request, '{"cmd":"..."}');
    checkNames(request, body, PROGRAM_COMMAND);
    // `acceptText` may add a time or a random value, so its result does not identify the write.
    const sent = sentAs(options, TEXT_SCHEMA, text);
    return await answerCommitted(
      context,
      await submit(context, request, TEXT_SCHEMA, acceptText(text), sent),
      respond,
    );
  };
  return clientCommand(context, TEXT_SCHEMA, prepare, respond);
}

function parseCommand(
  request: RoutedRequest,
  text: string,
  body: CommandBody,
): Unchecked<ReturnType<typeof acceptCommand>> {
  const parsed = acceptCommand(text);
  if (parsed.command.verb !== "GET") checkNames(request, body, COMMAND);
  return unchecked(parsed);
}

function checkNames(request: RoutedRequest, body: CommandBody, form: WriteForm): void {
  checkWrite(request, form);
  for (const name in body)
    if (name !== "cmd" && name !== "command") throw badField(unknownField(name, form.advice));
}

function textRoute(context: RouteContext, prepare: Parameters<typeof clientCommand>[2]): RouteHandler {
  return clientCommand(context, TEXT_SCHEMA, prepare, (outcome) => answer(context, outcome));
}

function answer(
  { host }: RouteContext,
  { ordinal, term, leader, result = null }: ReadPoint & { readonly result: unknown },
): Response {
  return jsonReply(host, { ok: true, index: ordinal, term, leader, result });
}

/** Reads the command from the body's field `cmd` or `command`. `example` is a valid body to show in errors. */
async function readCommand(
  context: RouteContext,
  request: RoutedRequest,
  example: string,
): Promise<{ readonly text: string; readonly body: CommandBody }> {
  const body = parseObject(await withBody(context, request, bodyText), example);
  const names = ["cmd", "command"].filter((name) => Object.hasOwn(body, name));
  const name = names[0];
  if (name === undefined) throw badField(`missing field "cmd"; example: ${example}`);
  if (names.length > 1) throw badField('"cmd" and "command" are aliases: send only one');
  const command = body[name];
  if (typeof command === "string") return { text: command, body };
  throw badField(`field "${name}" must be a string, not ${kindOf(command)}; example: ${example}`);
}
