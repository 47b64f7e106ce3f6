import { quote } from "../../store/keys/quote.ts";
import type { RoutedRequest, RouteHandler } from "../context.ts";
import { httpError } from "../http-error.ts";
import { badParameter } from "../parameters.ts";

/** A cluster is one datacenter, with one namespace and one partition. A request for another must not reach its keys. */

export const DATACENTER = "dc1";
export const DEFAULT_SCOPE = "default";

const SCOPES = [
  { what: "datacenter", only: DATACENTER, names: ["dc", "datacenter"], header: "X-Consul-Datacenter" },
  { what: "namespace", only: DEFAULT_SCOPE, names: ["ns", "namespace"], header: "X-Consul-Namespace" },
  { what: "partition", only: DEFAULT_SCOPE, names: ["partition", "ap"], header: "X-Consul-Partition" },
] as const;

type Details = Readonly<Record<string, unknown>>;

export const SCOPE_PARAMETERS: readonly string[] = SCOPES.flatMap(({ names }) => names);

/**
 * Throws if the request names another datacenter (`unknown-datacenter`, with Consul's status 500), or another namespace or
 * partition (400). An empty value counts as absent. `details` are added to the 500.
 */
export function checkScope(
  { parameters, headers }: Pick<RoutedRequest, "parameters" | "headers">,
  details: Details = {},
): void {
  if (parameters.size > 0)
    for (const { what, only, names } of SCOPES)
      for (const name of names)
        for (const given of parameters.getAll(name))
          if (given !== "" && given !== only) throw refusal(what, only, given, name, false, details);
  if (headers.isOrdinary) return;
  for (const { what, only, header } of SCOPES) {
    const given = headers.get(header) || only;
    if (given !== only) throw refusal(what, only, given, header, true, details);
  }
}

export function inScope(route: RouteHandler): RouteHandler {
  return (request) => {
    checkScope(request);
    return route(request);
  };
}

function refusal(
  what: string,
  only: string,
  given: string,
  name: string,
  isHeader: boolean,
  details: Details,
): Error {
  const advice = `the only ${what} is ${only}; omit the ${name} ${isHeader ? "header" : "parameter"}`;
  if (only === DATACENTER)
    return httpError(500, "unknown-datacenter", `No path to datacenter: ${advice}`, details);
  const message = `unknown ${what} ${quote(given)}: ${advice}`;
  return isHeader ? httpError(400, "bad-header", message) : badParameter(name, message);
}
