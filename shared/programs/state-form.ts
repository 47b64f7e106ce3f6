import { stateAndDeletedFromText, stateToText } from "../util/state-text.ts";

/** How a state in memory is stored. */
export interface StateForm<State> {
  readonly encode: (state: State) => Iterable<Uint8Array>;
  readonly decode: (bytes: Uint8Array) => State;
}

/**
 * The built-in format, for a definition without `encode` and `decode`. Fields that were added to `initial` since the state
 * was stored get their initial values. Fields that a command deleted are recorded as deleted, so that they are not mistaken
 * for new fields.
 */
export function ownForm<State>(initial: () => State): StateForm<State> {
  let initialNames: readonly string[] | undefined;
  const deletedFrom = (state: unknown) => {
    if (!isFields(state)) return [];
    initialNames ??= Object.keys(fieldsOf(initial()));
    return initialNames.filter((name) => !Object.hasOwn(state, name));
  };
  return {
    *encode(state) {
      const utf8 = new TextEncoder();
      for (const text of stateToText(state, false, deletedFrom(state))) yield utf8.encode(text);
    },
    decode(bytes) {
      const { state, deleted } = stateAndDeletedFromText(new TextDecoder().decode(bytes));
      if (isFields(state)) {
        for (const [name, value] of Object.entries(fieldsOf(initial())))
          if (!Object.hasOwn(state, name) && !deleted.has(name)) state[name] = value;
      }
      return state as State;
    },
  };
}

function fieldsOf(value: unknown): Record<string, unknown> {
  return isFields(value) ? value : {};
}

function isFields(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}
