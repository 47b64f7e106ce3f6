/** A check cannot be set up with this program. The message says why. */
export class Skip extends Error {}

/** A check was overtaken by one of the node's timeouts, so another attempt may succeed. */
export class Retry extends Skip {}

/** What the node did wrong, as one sentence that tells the messages in order. null: it followed the rule. */
export type Finding = string | null;

export interface Check<Subject> {
  /** What the node should have done. */
  readonly expected: string;
  /** What the fault can cost a real cluster. */
  readonly cost: string;
  /** Plays the peers of a fresh node. Throws Skip. */
  run(subject: Subject): Promise<Finding>;
}

export function need(condition: unknown, why: string): asserts condition {
  if (!condition) throw new Skip(why);
}

export function retryUnless(condition: unknown, why: string): asserts condition {
  if (!condition) throw new Retry(why);
}
