/** A state machine command, as stored in the log. */
export interface Command<Result = unknown> {
  /** The encoding of `bytes`. Schema 1 is UTF-8 text, and the state machine defines all other numbers. */
  readonly schema: number;
  readonly bytes: Uint8Array;
  /** Never set at runtime. It tells the compiler what the state machine returns for this command. */
  readonly result?: Result;
}

/** A human-readable command. */
export interface TextCommand<Result = unknown> extends Command<Result> {
  readonly name: string;
}
