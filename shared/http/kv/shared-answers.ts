import type { HttpContext } from "../context.ts";
import { findOne, readReply } from "./answers.ts";
import type { ReadIndexes } from "./consul-index.ts";
import { indexesOfRead } from "./consul-index.ts";
import type { Evictable } from "./kept-bodies.ts";
import { KeptBodies } from "./kept-bodies.ts";
import type { ReadRequest } from "./kv-parameters.ts";
import { isList } from "./kv-parameters.ts";
import type { Piece } from "./list-pieces.ts";
import { PieceMaker } from "./list-pieces.ts";
import { ListReader, SharedList, stepsToSend } from "./shared-list.ts";
import { readMeter } from "./value-reads.ts";
import { withoutExpired } from "./without-expired.ts";

const encoder = new TextEncoder();

/** The result of a read at one point in time, shared by all clients that make the same read. */
interface Answer {
  /** The response body, or null if no key was found. A list that fits into one chunk is stored as plain bytes. */
  body: SharedList | Uint8Array | null;
  /** Set if one key was read and found. */
  readonly modifyIndex: number | undefined;
  /** The store's `lastChange` when this answer was last known to be current. `indexes` date from that time. */
  lastChange: number;
  indexes: ReadIndexes;
}

/** A distinct read (key or prefix, and response format) with its cached result. It exists while clients are making that read. */
class Question implements Evictable {
  readonly text: string;
  users = 0;
  answer: Answer | null = null;

  constructor(text: string) {
    this.text = text;
  }

  evict(): void {
    this.answer = null;
  }
}

/**
 * The result of the first time slice of a client's read: a complete body, or a reader of a shared list with its first chunk,
 * if ready.
 */
type TakenAnswer = { readonly answer: Answer; readonly indexes: ReadIndexes } & (
  | { readonly reader: null; readonly body: Uint8Array | null }
  | { readonly reader: ListReader; readonly piece: Piece | null }
);

/**
 * Responds to list reads and woken blocking reads, under the pacer's control. A change wakes all readers of a key or prefix,
 * and they all need the same data, so that data is read and encoded once. Sharing is safe across tokens: a client that gets
 * here may read all keys under its prefix.
 */
export class SharedAnswers {
  readonly #context: HttpContext;
  readonly #questions = new Map<string, Question>();
  readonly #kept = new KeptBodies();
  /**
   * The most recent read whose whole body is cached. A cached body is normally dropped when its last client finishes. This
   * one is kept, so that clients that arrive one after another can share it too.
   */
  #newest: Question | null = null;

  constructor(context: HttpContext) {
    this.#context = context;
  }

  /**
   * Builds the response to the read `asked`. The response includes every change that this node had applied when the method
   * was called. That alone is not linearizable, because the node may lag behind the leader, so the caller must await
   * `untilReadable` first.
   */
  async reply(asked: ReadRequest, hasWaited: boolean): Promise<Response> {
    const context = this.#context;
    const { store, pacer } = context;
    const needed = store.lastChange;
    const text = JSON.stringify([asked.key, asked.form, asked.expiredUpTo]);
    const question = this.#questions.getOrInsertComputed(text, () => new Question(text));
    question.users++;
    try {
      await pacer.turn();
      const taken = this.#take(question, asked, needed);
      const { answer, indexes, reader } = taken;
      if (reader === null) return readReply(context, asked, taken.body, indexes);
      const piece = taken.piece ?? (await reader.piece(pacer))!;
      if (!piece.endsList)
        return readReply(context, asked, this.#stream(question, reader, hasWaited), indexes);
      const body = piece.last === null ? null : piece.bytes;
      if (question.answer === answer && answer.body !== body) this.#keep(question, { ...answer, body });
      reader.leave();
      return readReply(context, asked, body, indexes);
    } finally {
      this.#release(question);
    }
  }

  /** Reuses the cached answer or computes a new one. Calls `pacer.done`, even if the store throws. */
  #take(question: Question, asked: ReadRequest, needed: number): TakenAnswer {
    const stepsRead = readMeter(this.#context.store);
    let steps = 0;
    try {
      const known = question.answer;
      const answer =
        known !== null && this.#serves(known, asked, needed) ? known : this.#find(question, asked);
      const { body, indexes } = answer;
      steps = stepsRead();
      if (!(body instanceof SharedList)) {
        // Charge the pacer for sending the body. A newly computed body also had to be encoded, which takes about twice as
        // long as sending, so it costs three times as much in total.
        steps += stepsToSend(body) * (answer === known ? 1 : 3);
        return { answer, indexes, reader: null, body };
      }
      const reader = new ListReader(body);
      const worked = reader.work();
      steps += worked.steps;
      return { answer, indexes, reader, piece: worked.piece };
    } finally {
      this.#context.pacer.done(steps);
    }
  }

  /**
   * Whether a cached answer is fresh enough for a client that needs all changes up to index `needed`. Missing a later change
   * is harmless: the response carries the answer's older index, so the client's next blocking read returns that change.
   */
  #serves(answer: Answer, asked: ReadRequest, needed: number): boolean {
    const { store } = this.#context;
    const { body, lastChange } = answer;
    if (body instanceof SharedList && !body.isJoinable) return false;
    const hasChanged =
      lastChange !== store.lastChange &&
      (isList(asked.form)
        ? store.hasChangedUnder(asked.key, lastChange)
        : store.lastChangeOf(asked.key) > lastChange);
    if (hasChanged) return lastChange >= needed;
    answer.lastChange = store.lastChange;
    answer.indexes = indexesOfRead(this.#context, asked, answer.modifyIndex);
    return true;
  }

  /** Reads a new answer from the store. Runs synchronously, so that the body and the indexes are consistent. */
  #find(question: Question, asked: ReadRequest): Answer {
    const context = this.#context;
    const { store } = context;
    const { lastChange } = store;
    if (!isList(asked.form)) {
      const { body, modifyIndex } = findOne(context, asked);
      const indexes = indexesOfRead(context, asked, modifyIndex);
      const bytes = typeof body === "string" ? encoder.encode(body) : body;
      return this.#keep(question, { body: bytes, modifyIndex, lastChange, indexes });
    }
    const indexes = indexesOfRead(context, asked);
    const list = withoutExpired(store, asked.expiredUpTo, () => store.openList(asked.key));
    const { form } = asked;
    const body = new SharedList(list, this.#kept, (after) => new PieceMaker(store, list, form, after));
    this.#kept.evict(question);
    question.answer = { body, modifyIndex: undefined, lastChange, indexes };
    return question.answer;
  }

  #keep(question: Question, answer: Answer & { readonly body: Uint8Array | null }): Answer {
    this.#kept.evict(question);
    this.#kept.add(question, answer.body?.length ?? 0);
    question.answer = answer;
    question.users++;
    if (this.#newest !== null) this.#release(this.#newest);
    this.#newest = question;
    return answer;
  }

  /** Streams a list to one client. Keeps the `Question` registered meanwhile, so that other clients can share the list. */
  #stream(question: Question, reader: ListReader, hasWaited: boolean): ReadableStream<Uint8Array> {
    let isOver = false;
    question.users++;
    return reader.stream(this.#context.pacer, hasWaited, () => {
      if (!isOver) this.#release(question);
      isOver = true;
    });
  }

  #release(question: Question): void {
    if (--question.users > 0) return;
    this.#kept.evict(question);
    this.#questions.delete(question.text);
  }
}
