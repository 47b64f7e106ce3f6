import type { StoreChanges } from "../../store/key-space/store-changes.ts";
import { changesOf } from "../../store/key-space/store-changes.ts";
import type { HttpContext, RoutedRequest } from "../context.ts";
import { parameter } from "../parameters.ts";
import type { ChangesBody } from "./changes-body.ts";
import { ChangesReader } from "./changes-body.ts";
import { currentIndex } from "./consul-index.ts";
import type { Blocking, ReadRequest } from "./kv-parameters.ts";
import { kvReply, readHeaders } from "./kv-reply.ts";
import type { SharedAnswers } from "./shared-answers.ts";
import { stepsToSend } from "./shared-list.ts";

const NO_CHANGES = new TextEncoder().encode('{"Rows":[],"Deleted":[]}');

interface Waits {
  /** Blocks as a list does, and resolves with whether it had to wait. */
  block(blocking: Blocking): Promise<boolean>;
  /** Waits until the prefix has no key that expired before the read began. See `KeyRange.changedAfter`. */
  omitExpired(changedAfter?: number): Promise<void> | undefined;
}

/** Responds to `?recurse&changes`: with what has changed under the prefix after `?index`, or else with the plain list. */
export class ChangesReplies {
  readonly #context: HttpContext;
  readonly #lists: SharedAnswers;
  /** The reads in progress, by revision and prefix. A change wakes all watchers of a prefix, and they share one read. */
  readonly #reads = new Map<string, Promise<ChangesBody | null>>();

  constructor(context: HttpContext, lists: SharedAnswers) {
    this.#context = context;
    this.#lists = lists;
  }

  /** The caller must have checked the permission, and made the store readable. */
  async reply(request: RoutedRequest, asked: ReadRequest, waits: Waits): Promise<Response> {
    const context = this.#context;
    const { key: prefix, blocking } = asked;
    const named = parameter(request, "changes");
    const cluster = context.node.clusterId;
    // A key that the read skips is not among the changes, because it has not been deleted.
    const hasChanges = named === cluster && !asked.isStale && !asked.expiredUpTo;
    const changes = hasChanges ? changesOf(context.store) : undefined;
    // An index of another cluster says nothing about this store, so there is nothing to wait for.
    const isForeign = cluster !== null && named !== "" && named !== cluster;
    let hasWaited = false;
    let body: ChangesBody | null = null;
    if (blocking !== null && !isForeign) {
      await waits.omitExpired(changes && blocking.index);
      const watch = changes?.watch(prefix);
      try {
        hasWaited = await waits.block(blocking);
        if (hasWaited && watch) await waits.omitExpired(Math.max(blocking.index, watch.unchangedUpTo));
      } finally {
        // Nothing is awaited between here and the reading of the index, so no change can pass unseen.
        watch?.close();
      }
      if (hasWaited) context.accessOf(request).check("read", prefix);
      const revision = Math.max(blocking.index, hasWaited && watch ? watch.unchangedUpTo : 0);
      if (changes !== undefined) body = await this.#read(changes, prefix, revision);
    }
    if (body !== null) return await this.#send(body);
    await waits.omitExpired();
    return await this.#lists.reply({ ...asked, wantsStoreIndex: true }, hasWaited);
  }

  /** Returns the changes after `revision`, or null if this node cannot tell them. */
  #read(
    changes: StoreChanges,
    prefix: string,
    revision: number,
  ): ChangesBody | Promise<ChangesBody | null> | null {
    const context = this.#context;
    const index = currentIndex(context);
    if (revision < context.node.firstIndex || revision > index) return null;
    if (revision === index) return { bytes: NO_CHANGES, index };
    // A read in progress ends with the state of a later moment than this one, so it is fresh enough to join.
    const name = `${revision} ${prefix}`;
    return this.#reads.getOrInsertComputed(name, () =>
      new ChangesReader(context, changes, prefix).read(revision, () => this.#reads.delete(name)),
    );
  }

  async #send({ bytes, index }: ChangesBody): Promise<Response> {
    const context = this.#context;
    await context.pacer.turn();
    context.pacer.done(stepsToSend(bytes));
    return kvReply(context, bytes, readHeaders(context, index));
  }
}
