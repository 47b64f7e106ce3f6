import type { ReadPoint } from "../node/api.ts";
import { TEXT_SCHEMA } from "../storage/entry.ts";
import { acceptCommand } from "../store/commands.ts";
import { showValue } from "../store/results.ts";
import { clientCommand } from "./client-command.ts";
import type { HttpContext, NodeContext, RoutedRequest, RouteHandler } from "./context.ts";
import { withBody } from "./context.ts";
import { badField, bodyText, kindOf, parseObject } from "./json.ts";
import { jsonReply } from "./reply.ts";

/** POST /command: the lab's route. A GET is a linearizable read and leaves no entry; all else is committed first. */
export function commandRoute(context: HttpContext): RouteHandler {
  const { node, store } = context;
  return textRoute(context, async (request, options) => {
    const { command, bytes } = acceptCommand(await commandText(context, request, '{"cmd":"SET x=5"}'));
    request.access.check(command.verb === "GET" ? "read" : "write", command.key);
    if (command.verb !== "GET") return bytes;
    const point = await node.read(options);
    const found = store.get(command.key);
    return answer(context, { ...point, result: found === null ? null : showValue(found.value) });
  });
}

/** POST /command where the state machine is another one than the key-value store: every text is a command to commit. */
export function textCommandRoute(
  context: NodeContext,
  acceptText: (text: string) => Uint8Array,
): RouteHandler {
  return textRoute(context, (request) => commandText(context, request, '{"cmd":"..."}').then(acceptText));
}

function textRoute(context: NodeContext, prepare: Parameters<typeof clientCommand>[2]): RouteHandler {
  return clientCommand(context, TEXT_SCHEMA, prepare, (outcome) => answer(context, outcome));
}

function answer(
  { host }: NodeContext,
  { ordinal, term, leader, result = null }: ReadPoint & { readonly result: unknown },
): Response {
  return jsonReply(host, { ok: true, index: ordinal, term, leader, result });
}

/** The one command in the body, under either of its names. `example`: a right body, shown in the error. */
async function commandText(context: NodeContext, request: RoutedRequest, example: string): Promise<string> {
  const body = parseObject(await withBody(context, request, bodyText), example);
  const names = ["cmd", "command"].filter((name) => Object.hasOwn(body, name));
  const name = names[0];
  if (name === undefined) throw badField(`the field "cmd" is missing; send e.g. ${example}`);
  if (names.length > 1) throw badField('"cmd" and "command" are two names of one field: send only one');
  const command = body[name];
  if (typeof command === "string") return command;
  throw badField(`the field "${name}" must be a string, not ${kindOf(command)}; send e.g. ${example}`);
}
