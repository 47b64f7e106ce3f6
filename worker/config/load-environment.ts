import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { credentialWarnings } from "../../shared/http/access/credential-warnings.ts";
import { locationWarning } from "../platform/locations.ts";
import type { PlatformNamespace, PlatformState } from "../platform/platform-types.ts";
import type { Config } from "./config.ts";
import { badConfiguration, inputsOf, readConfig } from "./config.ts";
import type { Settings } from "./settings.ts";

/** The validated `env` of a Worker and its Durable Objects. */
export interface Environment {
  readonly config: Config;
  /** The cluster's Durable Objects. Each is named by its node id. */
  readonly durableObjects: PlatformNamespace;
  /** Logs a warning about the settings. Each warning is logged only once for these settings. */
  warn(message: string): void;
}

interface LoadedEnvironment {
  /** The values that `environment` was made from. */
  readonly inputs: readonly unknown[];
  readonly environment: Environment | RaftLiteError;
}

/** The cache of loaded environments, keyed by `env` and then by binding name. */
const loaded = new WeakMap<object, Map<string, LoadedEnvironment>>();
const logged = new Set<string>();

/** Throws `wrong-usage` for a value that cannot be the name of a binding. */
export function checkBinding(binding: unknown): void {
  if (typeof binding === "string" && binding !== "") return;
  throw usageError(
    'binding must be the name of a Durable Object binding in wrangler.toml, for example "RAFT"',
  );
}

/**
 * Reads the settings and the Durable Object binding. If they are invalid, returns `bad-configuration` and logs it once.
 *
 * Returns the same object until a setting changes, so key a cache by the result and never by `env`. An isolate may outlive a
 * change of a secret or variable, and the `env` of "cloudflare:workers" is then the same object with new values.
 */
export function loadEnvironment(env: object, binding: string): Environment | RaftLiteError {
  const inputs = [(env as Readonly<Record<string, unknown>>)[binding], ...inputsOf(env)];
  const byBinding = loaded.get(env) ?? new Map<string, LoadedEnvironment>();
  const known = byBinding.get(binding);
  if (
    known?.inputs.length === inputs.length &&
    known.inputs.every((input, at) => Object.is(input, inputs[at]))
  )
    return known.environment;
  const environment = checked(env, binding);
  loaded.set(env, byBinding.set(binding, { inputs, environment }));
  return environment;
}

function checked(env: object, binding: string): Environment | RaftLiteError {
  try {
    checkRuntime();
    const durableObjects = (env as Readonly<Record<string, unknown>>)[binding];
    if (!isNamespace(durableObjects)) {
      throw badConfiguration(
        `${binding} is not a Durable Object binding: wrangler.toml must contain [[durable_objects.bindings]] with ` +
          `name = "${binding}" and your class's class_name, or the option "binding" must match the name used there`,
      );
    }
    const config = readConfig(env as Settings);
    const warn = warningOnce();
    const warning = locationWarning(config.nodes);
    if (warning !== null) warn(`RAFT_LOCATIONS: ${warning}`);
    credentialWarnings("RAFT_SECRET", config.secret ?? "").forEach(warn);
    credentialWarnings("RAFT_TOKEN", config.token ?? "").forEach(warn);
    return { config, durableObjects, warn };
  } catch (error) {
    if (!(error instanceof RaftLiteError)) throw error;
    if (!logged.has(error.message)) console.error(`raft-lite: ${error.message}`);
    logged.add(error.message);
    return error;
  }
}

function warningOnce(): Environment["warn"] {
  const warned = new Set<string>();
  return (message) => {
    if (!warned.has(message)) console.warn(`raft-lite: Warning: ${message}`);
    warned.add(message);
  };
}

function isNamespace(value: unknown): value is PlatformNamespace {
  return typeof value === "object" && value !== null && "getByName" in value;
}

/** With this flag the platform does not evict a Durable Object that has only timers and outgoing requests, such as a leader. */
const STAYS_AWAKE = "durable_object_io_tasks_prevent_eviction";

/**
 * Throws if the Worker's `compatibility_date` is too old. Code cannot read that date, so this checks a flag that the
 * required date enables. Outside workerd there are no flags, and the check is skipped.
 */
function checkRuntime(): void {
  const { Cloudflare } = globalThis as {
    readonly Cloudflare?: { readonly compatibilityFlags?: Readonly<Record<string, boolean>> };
  };
  const flags = Cloudflare?.compatibilityFlags;
  if (flags === undefined || flags[STAYS_AWAKE] === true) return;
  throw badConfiguration(
    "this Worker's compatibility_date is before 2026-10-01: the platform would evict a leader about every two minutes. " +
      `Set compatibility_date = "2026-10-01" or later in wrangler.toml, or add "${STAYS_AWAKE}" to compatibility_flags`,
  );
}

/**
 * Returns an error if the Durable Object class is not SQLite-backed, otherwise null. A test query is needed, because
 * `storage.sql` exists even without SQLite, and throws only when it is used.
 */
export function missingSql({ storage }: PlatformState): RaftLiteError | null {
  try {
    storage.sql.exec("SELECT 1").toArray();
    return null;
  } catch (error) {
    // Any other error will occur again when the log is opened, and is reported then.
    if (!/SQL is not enabled/.test(String(error))) return null;
    const problem = badConfiguration(
      "the Durable Object class is not SQLite-backed: list it in new_sqlite_classes under [[migrations]] in wrangler.toml, not in " +
        'new_classes, or set storage = "sqlite" under [exports]; a class already deployed without SQLite needs a new name',
    );
    console.error(`raft-lite: ${problem.message}`);
    return problem;
  }
}
