import type { ServiceName } from "./cloud-errors.ts";
import { NotModelled, refusal } from "./cloud-errors.ts";

/** An SDK output without its `$metadata`. */
export type Answer<Output> = Omit<Output, "$metadata">;

export interface Operation {
  readonly required: readonly string[];
  readonly optional: readonly string[];
  readonly run: (input: never) => object;
}

export type Operations = Readonly<Record<string, Operation>>;

/**
 * One operation of a service. `required`: what its documentation requires; `optional`: everything else that the model
 * heeds. An input with any other key is refused, so that the model ignores nothing that is sent.
 */
export function operation<Input extends object, Output extends object>(
  required: readonly (keyof Input & string)[],
  optional: readonly (keyof Input & string)[],
  run: (input: Input) => Answer<Output>,
): Operation {
  return { required, optional, run: run as (input: never) => object };
}

const isAbsent = (value: unknown): boolean =>
  value === undefined || value === null || (Array.isArray(value) && value.length === 0);

/** Throws the service's error for a missing parameter, and `NotModelled` for a parameter that the fake does not know. */
export function checkInput(
  service: ServiceName,
  name: string,
  operation: Operation,
  input: Readonly<Record<string, unknown>>,
): void {
  onlyKeys(`${service} ${name}`, input, [...operation.required, ...operation.optional]);
  for (const key of operation.required) if (isAbsent(input[key])) throw missing(service, key);
}

/** Returns the service's error for a missing required parameter. */
function missing(service: ServiceName, key: string): Error {
  if (service === "ec2") {
    return refusal(service, "MissingParameter", `The request must contain the parameter ${key}`);
  }
  // For S3 the SDK itself throws, because the parameter is part of the URL's path.
  if (service === "s3") return new Error(`No value provided for input HTTP label: ${key}.`);
  const code = service === "iam" || service === "sts" ? "ValidationError" : "ValidationException";
  return refusal(
    service,
    code,
    `1 validation error detected: Value null at '${key.charAt(0).toLowerCase()}${key.slice(1)}' failed to satisfy constraint: Member must not be null`,
  );
}

/** Throws `NotModelled` where an object holds anything but `keys`. Keys without a value are not sent by the SDK. */
export function onlyKeys(where: string, value: object, keys: readonly string[]): void {
  const unknown = Object.entries(value)
    .filter(([key, member]) => member !== undefined && !keys.includes(key))
    .map(([key]) => key);
  if (unknown.length > 0) throw new NotModelled(`${where}: the model knows nothing of ${unknown.join(", ")}`);
}
