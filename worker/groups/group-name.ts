import type { RaftLiteError } from "../../shared/errors.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { percentDecoded } from "../../shared/http/percent-decoded.ts";

const MAX_BYTES = 128;

/** Validates a group's name and returns it. Throws `bad-group-name` 400. */
export function checkGroupName(name: unknown): string {
  if (typeof name !== "string") throw badName("is not a string");
  if (name === "") throw badName("is empty");
  if (!name.isWellFormed()) throw badName("is not well-formed Unicode");
  const bytes = new TextEncoder().encode(name).length;
  if (bytes > MAX_BYTES) throw badName(`is ${bytes} bytes long`);
  if (/\p{Cc}/u.test(name)) throw badName("contains a control character");
  if (name === "." || name === "..") throw badName(`is "${name}", which cannot be used in a URL`);
  return name;
}

/** Decodes and validates a group's name from a path segment. Throws `bad-group-name` 400. */
export function decodeGroupName(segment: string): string {
  const name = percentDecoded(segment);
  if (name === null) throw badName("is not percent-encoded UTF-8");
  return checkGroupName(name);
}

function badName(problem: string): RaftLiteError {
  const rule = `it must be 1 to ${MAX_BYTES} bytes of UTF-8 with no control characters`;
  return httpError(400, "bad-group-name", `the group name ${problem}: ${rule}`);
}
