import { MessageFields } from "../../replica/codec/fields.ts";

/** A form declares the fields of a JSON object. They are read in the form's order, and undeclared fields are dropped. */
export type Form<Draft = Values> = readonly Field<Draft>[];

export interface Field<Draft = Values> {
  /** Validates the field and stores its value in `draft`. Throws `bad-message`. */
  readonly read: (fields: MessageFields, draft: Draft) => void;
}

type Values = Record<string, unknown>;

/** How a field's value is read: by the method of `MessageFields` with this name, or by a function. */
type Kind = "count" | "countOrNull" | "name" | "nameOrNull" | "names" | "text" | "texts" | ReadValue;

type ReadValue = (fields: MessageFields, name: string) => unknown;

export function readForm<Result>(form: Form, fields: MessageFields): Result {
  const draft: Values = {};
  for (const { read } of form) read(fields, draft);
  return draft as Result;
}

export function required(name: string, kind: Kind): Field {
  const readValue = readerOf(kind);
  return {
    read: (fields, draft) => {
      draft[name] = readValue(fields, name);
    },
  };
}

/** A field that may be absent. It then gets the value `absent`, or stays absent if none is given. */
export function optional(name: string, kind: Kind, absent?: number | string): Field {
  const readValue = readerOf(kind);
  return {
    read: (fields, draft) => {
      if (fields.has(name)) draft[name] = readValue(fields, name);
      else if (absent !== undefined) draft[name] = absent;
    },
  };
}

/** An optional boolean field that is kept only when it is true. */
export function marker(name: string): Field {
  return {
    read: (fields, draft) => {
      if (fields.booleanOr(name, false)) draft[name] = true;
    },
  };
}

export function object(form: Form): Kind {
  return (fields, name) => readForm(form, fields.object(name));
}

/** A list of objects. `item` names one of them in an error: "sighting" becomes "sighting 3". */
export function objects(item: string, form: Form): Kind {
  return (fields, name) =>
    fields
      .list(name)
      .map((value, position) => readForm(form, MessageFields.of(value, `${item} ${position}`)));
}

/** Looks the method up once, because a lookup by name is slow and every RPC reads a form. */
function readerOf(kind: Kind): ReadValue {
  if (typeof kind !== "string") return kind;
  const method: (name: string) => unknown = MessageFields.prototype[kind];
  return (fields, name) => method.call(fields, name);
}
