import { quote } from "../store/quote.ts";
import type { HttpContext } from "./context.ts";
import { httpError } from "./http-error.ts";
import type { JsonItems } from "./json-array.ts";
import { jsonArrayBody, PIECE_LENGTH } from "./json-array.ts";
import type { ReadForm } from "./kv-parameters.ts";
import { kvProblem, kvReply, rawReply, rowText } from "./kv-reply.ts";
import { jsonText } from "./reply.ts";

type Body = Uint8Array | ReadableStream<Uint8Array>;

const encoder = new TextEncoder();

/** Replies with what the store holds of a key, for a reader that did not wait. */
export function answerOne(context: HttpContext, key: string, isRaw: boolean): Response {
  const found = context.store.get(key);
  if (found === null) return notFound(context, `there is no key ${quote(key)}`);
  return isRaw ? rawReply(context, found.value) : kvReply(context, `[${rowText({ key, ...found })}]`);
}

function notFound(context: HttpContext, message: string): Response {
  return kvProblem(context, httpError(404, "key-not-found", message));
}

/** Replies in the pacer's turns: with lists, and to readers that a change has woken. */
export function pacedAnswers(context: HttpContext): (key: string, form: ReadForm) => Promise<Response> {
  const { store, pacer } = context;
  /** A change wakes all readers of a key or a prefix, and all of them ask for the same: they get the same bytes. */
  let newest: { readonly index: number; readonly what: string; readonly body: Uint8Array } | null = null;

  return async (key, form) => {
    await pacer.turn();
    // Nothing else runs between here and the reply's headers: body and index are of one moment.
    const body = bodyOf(key, form);
    if (body !== null) return form.type === "raw" ? rawReply(context, body) : kvReply(context, body);
    if (form.type === "row" || form.type === "raw") return notFound(context, `there is no key ${quote(key)}`);
    // As in Consul the empty prefix always has a list of keys.
    if (form.type === "keys" && key === "") return kvReply(context, "[]");
    return notFound(context, key === "" ? "there are no keys" : `no key begins with ${quote(key)}`);
  };

  function bodyOf(key: string, form: ReadForm): Body | null {
    const what = JSON.stringify([key, form]);
    // What the store holds follows from the index of its last change.
    if (newest?.index === store.lastChange && newest.what === what) {
      const { body } = newest;
      pacer.done(stepsToSend(body));
      return body;
    }
    const body = makeBody(context, key, form);
    if (body instanceof Uint8Array) newest = { index: store.lastChange, what, body };
    return body;
  }
}

/** Ends the pacer's turn. null: there is nothing to show. */
function makeBody(context: HttpContext, key: string, form: ReadForm): Body | null {
  const { store, pacer } = context;
  if (form.type === "rows" || form.type === "keys") {
    const items = form.type === "rows" ? rows(context, key) : keys(context, key, form.separator);
    const list = jsonArrayBody(items, pacer);
    return typeof list === "string" ? encoder.encode(list) : list;
  }
  const found = store.get(key);
  const body =
    found && (form.type === "raw" ? found.value : encoder.encode(`[${rowText({ key, ...found })}]`));
  pacer.done(stepsToSend(body));
  return body;
}

/** Sending finished text is work, too. */
function stepsToSend(body: Uint8Array | null): number {
  return 8 + Math.floor((body?.length ?? 0) / (16 * 1024));
}

/** No generator: one that waits for the client to go on would keep the row that it has given last. */
function rows({ store }: HttpContext, prefix: string): JsonItems {
  const found = store.scan(prefix);
  return {
    next() {
      const { done, value } = found.next();
      if (done) return { done, value: undefined };
      const { length } = value.value;
      return { value: length > PIECE_LENGTH ? { length, make: () => rowText(value) } : rowText(value) };
    },
    return() {
      found.return();
      return { done: true, value: undefined };
    },
  };
}

/** Each key up to and including the first separator after the prefix, and each of these once. */
function* keys({ store }: HttpContext, prefix: string, separator: string): Generator<string | null, void> {
  let last: string | null = null;
  for (const key of store.scanKeys(prefix)) {
    const at = separator === "" ? -1 : key.indexOf(separator, prefix.length);
    const part = at < 0 ? key : key.slice(0, at + separator.length);
    // Keys that are cut alike stand side by side.
    yield part === last ? null : jsonText(part);
    last = part;
  }
}
