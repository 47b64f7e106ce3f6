import type { LogLine } from "../../health/status.ts";
import { LOCK_KEYS } from "../../protocol/own-keys.ts";
import { quote } from "../../store/keys/quote.ts";
import { httpError } from "../http-error.ts";
import type { Permissions } from "./credentials.ts";
import { ALL_PERMISSIONS } from "./credentials.ts";

/** Called for each request that a token's permissions do not allow. */
export type OnForbidden = (token: string, message: string) => void;

/** The permissions of one request's caller. The methods that check a permission throw `forbidden` 403. */
export class Access {
  readonly permissions: Permissions;
  readonly #onForbidden: OnForbidden | undefined;

  constructor(permissions: Permissions, onForbidden?: OnForbidden) {
    this.permissions = permissions;
    this.#onForbidden = onForbidden;
  }

  /**
   * Whether the caller may read or write `key`, or for a prefix, all keys under it. A lock's guard key has the same permissions
   * as the lock's name.
   */
  may(verb: "read" | "write", key: string): boolean {
    if (this.permissions.hasAll) return true;
    return this.permissions[verb].some(
      (prefix) => key.startsWith(prefix) || key.startsWith(LOCK_KEYS + prefix),
    );
  }

  check(verb: "read" | "write", key: string): void {
    if (!this.may(verb, key)) this.refuse(`${verb} ${key === "" ? "all keys" : quote(key)}`);
  }

  checkAll(): void {
    if (!this.permissions.hasAll) this.refuse('use this route, which requires the "all" permission');
  }

  /** The owner name to store with each session that the caller creates. */
  get owner(): string {
    return this.permissions.hasAll ? "" : this.permissions.name;
  }

  owns({ owner }: { readonly owner: string }): boolean {
    return this.permissions.hasAll || (owner === this.permissions.name && this.permissions.write.length > 0);
  }

  /**
   * Yields the log's lines, with the commands hidden unless the caller may read all keys. Commands contain the keys and
   * values of all clients.
   */
  *visible(log: Iterable<LogLine>): Generator<LogLine, void> {
    if (this.may("read", "")) yield* log;
    else for (const { term } of log) yield { term, cmd: "(hidden)" };
  }

  refuse(action: string): never {
    const { name } = this.permissions;
    // Consul's wording, which its clients match on.
    const message = `Permission denied: token ${name} may not ${action}`;
    this.#onForbidden?.(name, message);
    throw httpError(403, "forbidden", message);
  }
}

export const FULL_ACCESS: Access = new Access(ALL_PERMISSIONS);
/** An access without any permissions, used for routes that require no token. */
export const NO_ACCESS: Access = new Access({ name: "", hasAll: false, read: [], write: [] });
