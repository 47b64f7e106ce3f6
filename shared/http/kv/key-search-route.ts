import { showValue } from "../../store/commands/results.ts";
import { checkKey } from "../../store/keys.ts";
import type { Access } from "../access/access.ts";
import type { HttpContext, RouteHandler, StoreReader } from "../context.ts";
import { idleSteps, jsonArrayBody } from "../json-array.ts";
import type { KeySearchItem } from "../observe/observe-reply.ts";
import { parameter } from "../parameters.ts";
import { freshReply, jsonText } from "../reply.ts";
import { readMeter } from "./value-reads.ts";

const MOST_FOUND = 50;
/** The most keys scanned for a substring match. Prefix matches are found among any number of keys. */
const MOST_SEARCHED = 10_000;
const MOST_VALUE_BYTES = 8192;
/** A value may have a megabyte, so others get a turn after a few. */
const STEPS_PER_VALUE = 32;

/** GET /v1/observe/keys?search=TEXT: a few keys with their values, as this node has applied them. It wakes no quiet cluster. */
export function keySearchRoute({ store, host, pacer }: HttpContext): RouteHandler {
  return async (request) => {
    const search = parameter(request, "search") ?? "";
    checkKey(search, true);
    await pacer.turn();
    return freshReply(host, jsonArrayBody(previews(store, search, request.access), pacer) ?? "[]");
  };
}

function* previews(store: StoreReader, search: string, access: Access): Generator<string | null, void> {
  let found = 0;
  let searched = 0;
  for (const key of candidates(store, search, access)) {
    if (++searched > MOST_SEARCHED || (key !== null && ++found > MOST_FOUND)) {
      yield jsonText("more" satisfies KeySearchItem);
      return;
    }
    const stepsRead = readMeter(store);
    const stored = key === null ? null : store.get(key);
    if (key === null || stored === null) {
      yield null;
      continue;
    }
    const { value, flags, exactFlags, modifyRevision: modifyIndex } = stored;
    const shown = value.length > MOST_VALUE_BYTES ? null : showValue(value);
    const text = typeof shown === "string" ? shown : null;
    const preview: KeySearchItem = { key, value: text, bytes: value.length, flags, exactFlags, modifyIndex };
    const steps = STEPS_PER_VALUE + stepsRead();
    yield jsonText(preview);
    yield* idleSteps(steps);
  }
}

/** First the keys that begin with `search`, then those that hold it in any letter case; null for each other key. */
function* candidates(store: StoreReader, search: string, { rights }: Access): Generator<string | null, void> {
  const all = [...new Set(rights.read)].sort();
  const readable = all.filter((prefix) => !all.some((other) => other !== prefix && prefix.startsWith(other)));
  for (const prefix of readable) {
    if (search.startsWith(prefix)) yield* store.scanKeys(search);
    else if (prefix.startsWith(search)) yield* store.scanKeys(prefix);
  }
  if (search === "") return;
  const lower = search.toLowerCase();
  for (const prefix of readable) {
    for (const key of store.scanKeys(prefix))
      yield !key.startsWith(search) && key.toLowerCase().includes(lower) ? key : null;
  }
}
