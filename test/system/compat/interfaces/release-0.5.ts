import type { ArgumentSchema } from "../../../../exports/main.ts";
import * as v0_4 from "./release-0.4.ts";

/** The same as release-0.4.ts for release 0.5, which added one interface to implement. Fix the package, not this file. */

export const { send, storeReader, clients, definition, stateMachine, nodeOptions, handlerOptions, nodeApi } =
  v0_4;

export const numberSchema = {
  "~standard": {
    validate: (value: unknown) =>
      typeof value === "number" ? { value } : { issues: [{ message: "no number", path: ["a", { key: 0 }] }] },
    types: undefined as { input: unknown; output: number } | undefined,
  },
} satisfies ArgumentSchema;
