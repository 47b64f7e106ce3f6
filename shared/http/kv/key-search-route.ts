import { checkKey } from "../../store/keys/keys.ts";
import type { StoredValue } from "../../store/keys/stored-key.ts";
import type { Access } from "../access/access.ts";
import { checkedKey, unchecked } from "../access/checks.ts";
import type { HttpContext, RouteHandler, StoreReader } from "../context.ts";
import { idleSteps } from "../json-array.ts";
import type { KeyPreview, ListEnd, SeenFolder } from "../observe/observe-reply.ts";
import { listReply, PAGE_ITEMS } from "../observe/page-list.ts";
import { flag, parameter } from "../parameters.ts";
import { readableNames } from "./key-names.ts";
import { readMeter } from "./value-reads.ts";

/**
 * The routes through which the web page reads keys from this node's applied state. They do not wake a quiesced
 * cluster.
 */

/**
 * The most keys that one search request scans for a substring. The limit hides no prefix matches, because those are found
 * directly in the sorted keys.
 */
const MAX_SCANNED = 10_000;
const PREVIEW_BYTES = 1024;
/** The work charged to the pacer for each value. A value may be a megabyte long, so the pacer must yield after a few values. */
const STEPS_PER_VALUE = 32;
/**
 * A search first finds the keys that begin with the text, then the keys that contain it. A paging cursor is one of these
 * markers followed by a key, so the next request resumes in the right pass.
 */
const PREFIX_PASS = "1";
const SUBSTRING_PASS = "2";

interface Scanned {
  readonly name: string;
  readonly kind: "key" | "folder" | "no-match";
  /** The value to pass as `?after` to continue the list after this name. */
  readonly cursor: string;
}

/** GET /v1/observe/list: a page of the keys and folders in `?folder`, or of the keys that match `?search` or contain `?or`. */
export function keyListRoute(context: HttpContext): RouteHandler {
  const { store } = context;
  return (request) => {
    const [folder = "", search = "", after = "", or = search] = ["folder", "search", "after", "or"].map(
      (name) => parameter(request, name),
    );
    for (const key of [folder, search, search === "" ? after : after.slice(1)]) checkKey(key, true);
    const { access } = request;
    const scanned =
      search === "" ? inFolder(store, access, folder, after) : matches(store, access, search, or, after);
    return listReply(context, page(store, scanned));
  };
}

/**
 * GET /v1/observe/key?key=KEY: returns a list with that key, or an empty list. The key is a parameter because a browser
 * cannot send the key `..` in a path.
 */
export function oneKeyRoute(context: HttpContext): RouteHandler {
  return (request) => {
    const key = checkedKey(request, "read", unchecked(parameter(request, "key") ?? ""));
    checkKey(key, false);
    return listReply(context, preview(context.store, key, flag(request, "whole") ? text : beginning));
  };
}

function* page(
  store: StoreReader,
  scanned: Iterable<Scanned | null>,
): Generator<KeyPreview | SeenFolder | ListEnd | null, void> {
  let [found, count, cursor] = [0, 0, ""];
  for (const step of scanned) {
    if (step !== null) {
      if (++count > MAX_SCANNED || (step.kind !== "no-match" && ++found > PAGE_ITEMS))
        return yield { next: cursor };
      cursor = step.cursor;
    }
    if (step?.kind === "key") yield* preview(store, step.name);
    else yield step?.kind === "folder" ? { folder: step.name } : null;
  }
}

/** Yields the key if it exists, and nulls that charge the pacer for reading it. */
export function* preview(
  store: StoreReader,
  key: string,
  textOf: (value: Uint8Array) => string | null = beginning,
): Generator<KeyPreview | null, void> {
  const stepsRead = readMeter(store);
  const stored = store.get(key);
  const steps = STEPS_PER_VALUE + stepsRead();
  if (stored !== null) {
    const { value, flags, exactFlags, modifyRevision: modifyIndex, expiresAt } = stored;
    const lock = lockOf(store, stored);
    yield { key, value: textOf(value), bytes: value.length, flags, exactFlags, modifyIndex, expiresAt, lock };
  }
  yield* idleSteps(steps);
}

function lockOf(store: StoreReader, { session }: StoredValue): KeyPreview["lock"] {
  return session === undefined ? undefined : { session, holder: store.sessions.get(session)?.name ?? "" };
}

function* inFolder(
  store: StoreReader,
  access: Access,
  folder: string,
  after: string,
): Generator<Scanned | null, void> {
  for (const name of readableNames(store, access, folder, "/", after))
    yield name === null
      ? null
      : { name, kind: name.includes("/", folder.length) ? "folder" : "key", cursor: name };
}

/** Yields the keys that begin with `search`, and then the keys that contain it or `or` in any letter case. */
function* matches(
  store: StoreReader,
  access: Access,
  search: string,
  or: string,
  after: string,
): Generator<Scanned | null, void> {
  const isSecondPass = after.startsWith(SUBSTRING_PASS);
  if (!isSecondPass) {
    for (const name of readableNames(store, access, search, "", after.slice(1)))
      yield name === null ? null : { name, kind: "key", cursor: PREFIX_PASS + name };
  }
  if (search === "") return;
  const parts = [...new Set([search.toLowerCase(), or.toLowerCase()])];
  const isMatch = (key: string) =>
    !key.startsWith(search) && parts.some((part) => key.toLowerCase().includes(part));
  for (const name of readableNames(store, access, "", "", isSecondPass ? after.slice(1) : ""))
    yield name === null
      ? null
      : { name, kind: isMatch(name) ? "key" : "no-match", cursor: SUBSTRING_PASS + name };
}

/** Decodes UTF-8, or returns null if the bytes are invalid. With `isCut`, they may end in the middle of a character. */
function text(bytes: Uint8Array, isCut = false): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isCut });
  } catch {
    return null;
  }
}

function beginning(value: Uint8Array): string | null {
  return text(value.subarray(0, PREVIEW_BYTES), value.length > PREVIEW_BYTES);
}
