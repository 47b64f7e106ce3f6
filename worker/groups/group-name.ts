import type { RaftLiteError } from "../../shared/errors.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { percentDecoded } from "../../shared/http/percent-decoded.ts";

const MAX_BYTES = 128;

/** Validates a group's name and returns it. Throws `bad-group-name` 400. */
export function checkGroupName(name: unknown): string {
  if (typeof name !== "string") throw badName("is no text");
  if (name === "") throw badName("is empty");
  if (!name.isWellFormed()) throw badName("is not well-formed Unicode");
  const bytes = new TextEncoder().encode(name).length;
  if (bytes > MAX_BYTES) throw badName(`has ${bytes} bytes`);
  if (/\p{Cc}/u.test(name)) throw badName("has a control character");
  if (name === "." || name === "..") throw badName(`is "${name}", which no URL can hold`);
  return name;
}

/** Decodes and validates a group's name from a path segment. Throws `bad-group-name` 400. */
export function decodeGroupName(segment: string): string {
  const name = percentDecoded(segment);
  if (name === null) throw badName("is not percent-encoded UTF-8");
  return checkGroupName(name);
}

function badName(problem: string): RaftLiteError {
  const rule = `a name has 1 to ${MAX_BYTES} bytes of UTF-8 and no control characters`;
  return httpError(400, "bad-group-name", `the group's name ${problem}: ${rule}`);
}
