import { existsSync, readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { usageError } from "../../shared/config/usage-error.ts";
import { packageFile } from "../package-files.ts";

/** A node as a service of this machine. All paths are absolute. */
export interface Service {
  readonly id: string;
  readonly user: string;
  /** The executable of Node. */
  readonly node: string;
  readonly script: string;
  /** The directories from which Node and the script load code. */
  readonly libraries: readonly string[];
  /** The arguments after `raft-lite node`. */
  readonly flags: readonly string[];
  /** The files that the node reads at its start, and rereads while it runs. */
  readonly files: readonly string[];
  /** Where the node writes. */
  readonly directories: readonly string[];
}

export const SERVICE_USER = "raft-lite";

const EC2_UNIT = packageFile("cli/ec2/bundle/raft-lite.service");
/** Matches the paths that systemd's ProtectHome hides from the service. */
const HOMES = /^\/(home|root|run\/user)(\/|$)/;
/** Matches the paths that systemd's PrivateTmp hides from the service. */
export const TEMPORARY = /^(\/var)?\/tmp(\/|$)/;

/**
 * Returns the systemd unit, with the same restarts, limits and hardening as on EC2. Throws a usage error for a value that a
 * unit file cannot express.
 */
export function unitText(service: Service): string {
  const { id, user, node, script, flags, directories } = service;
  checkPaths(service);
  const { readOnly, writable } = boundPaths(service);
  const visible = directories.map(realPath).filter((path) => !isHidden(path));
  const changed: Record<string, readonly string[]> = {
    ReadWritePaths: [
      ...settings("ReadWritePaths", visible),
      ...settings("BindPaths", writable),
      ...settings("BindReadOnlyPaths", readOnly),
    ],
  };
  // Use `ProtectHome=tmpfs`, because `ProtectHome=true` allows no bind mounts below the hidden directories.
  if ([...readOnly, ...writable].some((path) => HOMES.test(path)))
    changed.ProtectHome = ["ProtectHome=tmpfs"];
  // Omit `RemoveIPC` unless the service has its own user. When the service stops, that setting removes all shared memory of
  // the user, including that of other programs.
  if (user !== SERVICE_USER) changed.RemoveIPC = [];
  const ofEc2 = readFileSync(EC2_UNIT, "utf8");
  const common = ofEc2.slice(ofEc2.search(/^Restart=/m)).split("\n");
  const words = [node, script, "node", ...flags].map((word) => quoted(word.split("$").join("$$")));
  return [
    "[Unit]",
    `Description=Raft Lite node ${id}`,
    "Wants=network-online.target",
    "After=network-online.target",
    ...settings("RequiresMountsFor", directories),
    "StartLimitIntervalSec=0",
    "",
    "[Service]",
    "Type=exec",
    `User=${user}`,
    `ExecStart=${words.join(" ")}`,
    ...common.flatMap((line) => changed[line.split("=")[0]!] ?? line),
  ].join("\n");
}

function checkPaths({ node, files, directories }: Service): void {
  if (/["'\\$]/.test(node))
    throw usageError(
      `systemd cannot run ${node}; install Node at a path without quotes, backslashes or dollar signs`,
    );
  const special = [...files, ...directories].find((path) => /^\/(dev|proc|sys)\//.test(path));
  if (special !== undefined)
    throw usageError(`the service cannot use ${special}; pass a path on a regular file system`);
}

/**
 * Returns the directories that must be bind-mounted, because systemd's ProtectHome or PrivateTmp would hide them. For a
 * file, its directory is mounted: a mounted file would keep its old content when it is replaced, as at a certificate
 * renewal.
 */
export function boundPaths(service: Service): Record<"readOnly" | "writable", string[]> {
  const { node, libraries, files, directories } = service;
  const withTargets = (paths: readonly string[]) => paths.flatMap((path) => [path, realPath(path)]);
  const writable = outermost(withTargets(directories).filter(isHidden));
  const read = [...withTargets(libraries), ...withTargets([node, ...files]).map(dirname)].filter(isHidden);
  const readOnly = outermost(read).filter((path) => !writable.some((top) => isWithin(path, top)));
  return { writable, readOnly };
}

export function isHidden(path: string): boolean {
  return HOMES.test(path) || TEMPORARY.test(path);
}

export function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(`${directory}/`);
}

/** Resolves links. The end of the path need not exist. */
export function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realPath(dirname(path)), basename(path));
}

function outermost(paths: readonly string[]): string[] {
  return [...new Set(paths)].filter((path) => !paths.some((top) => top !== path && isWithin(path, top)));
}

function settings(name: string, paths: readonly string[]): string[] {
  // Quote a path with a colon, which is a separator in a list of mounts.
  return paths.map((path) => `${name}=${quoted(path, /^[\w./-]+$/)}`);
}

/** Quotes one word, following "Quoting" in systemd.syntax(7) and "Specifiers" in systemd.unit(5). */
function quoted(word: string, plain = /^[\w./:=,@+-]+$/): string {
  if (/\p{Cc}/u.test(word))
    throw usageError(`${JSON.stringify(word)}: a unit file cannot contain control characters`);
  return plain.test(word) ? word : `"${word.replace(/["\\]/g, "\\$&").replaceAll("%", "%%")}"`;
}
