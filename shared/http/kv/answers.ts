import { quote } from "../../store/commands/quote.ts";
import type { HttpContext } from "../context.ts";
import { httpError } from "../http-error.ts";
import type { JsonItems } from "../json-array.ts";
import { jsonArrayBody, PIECE_LENGTH } from "../json-array.ts";
import { jsonText } from "../reply.ts";
import { readIndex } from "./consul-index.ts";
import type { ReadRequest } from "./kv-parameters.ts";
import { isList } from "./kv-parameters.ts";
import { kvProblem, kvReply, rawReply, readHeaders, rowText } from "./kv-reply.ts";

type ResponseBody = Uint8Array | ReadableStream<Uint8Array>;

const encoder = new TextEncoder();

/** What the store holds for a read. */
interface FoundKeys {
  /** null: there is nothing to show. */
  readonly body: ResponseBody | string | null;
  /** Of the one key that was found. */
  readonly modifyIndex?: number;
}

/** Replies with what the store holds of a key, for a reader that did not wait. */
export function answerOne(context: HttpContext, asked: ReadRequest): Response {
  return reply(context, asked, findOne(context, asked));
}

/** Replies in the pacer's turns: with lists, and to readers that a change has woken. */
export function pacedAnswers(context: HttpContext): (asked: ReadRequest) => Promise<Response> {
  const { store, pacer } = context;
  /** A change wakes all readers of a key or a prefix, and all of them ask for the same: they get the same bytes. */
  let newest: { readonly what: string; readonly found: FoundKeys } | null = null;

  return async (asked) => {
    await pacer.turn();
    // Nothing else runs between here and the reply's headers: body and index are of one moment.
    return reply(context, asked, find(asked));
  };

  /** Ends the pacer's turn, also when the store throws. */
  function find(asked: ReadRequest): FoundKeys {
    const { key, form } = asked;
    let what: string;
    let items: JsonItems | undefined;
    try {
      // What the store holds follows from the index of its last change.
      what = JSON.stringify([store.lastChange, store.hasLocks, key, form]);
      if (newest?.what === what) return newest.found;
      if (!isList(form)) return keep(what, findOne(context, asked));
      items = form.type === "keys" ? keys(context, key, form.separator) : rows(context, key);
    } finally {
      if (items === undefined) pacer.done(stepsToSend(newest?.found.body));
    }
    return keep(what, { body: jsonArrayBody(items, pacer) });
  }

  function keep(what: string, made: FoundKeys): FoundKeys {
    const found = typeof made.body === "string" ? { ...made, body: encoder.encode(made.body) } : made;
    if (!(found.body instanceof ReadableStream)) newest = { what, found };
    return found;
  }
}

function findOne({ store }: HttpContext, { key, form }: ReadRequest): FoundKeys {
  const found = store.get(key);
  if (found === null) return { body: null };
  const body = form.type === "raw" ? found.value : `[${rowText({ key, ...found }, store.hasLocks)}]`;
  return { body, modifyIndex: found.modifyRevision };
}

function reply(context: HttpContext, asked: ReadRequest, { body, modifyIndex }: FoundKeys): Response {
  const { key, form, isStale } = asked;
  const headers = readHeaders(context, readIndex(context, asked, modifyIndex), isStale);
  if (body !== null)
    return form.type === "raw"
      ? rawReply(context, body as ResponseBody, headers)
      : kvReply(context, body, headers);
  // As in Consul the empty prefix always has a list of keys.
  if (form.type === "keys" && key === "") return kvReply(context, "[]", headers);
  const ofList = key === "" ? "there are no keys" : `no key begins with ${quote(key)}`;
  const message = isList(form) ? ofList : `there is no key ${quote(key)}`;
  return kvProblem(context, httpError(404, "key-not-found", message), headers);
}

/** Sending finished text is work, too. */
function stepsToSend(body: FoundKeys["body"] | undefined): number {
  return 8 + (body instanceof Uint8Array ? Math.floor(body.length / 2048) : 0);
}

/** Not a generator, because that would keep its last row in memory while it waits for the client. */
function rows({ store }: HttpContext, prefix: string): JsonItems {
  const found = store.scan(prefix);
  return {
    next() {
      const { done, value } = found.next();
      if (done) return { done, value: undefined };
      const { length } = value.value;
      const make = () => rowText(value, store.hasLocks);
      return { value: length > PIECE_LENGTH ? { length, make } : make() };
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
    // Keys are sorted, so equal parts follow each other.
    yield part === last ? null : jsonText(part);
    last = part;
  }
}
