import { spawnSync } from "node:child_process";
import { existsSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { quoted } from "../support/terminal/shell-text.ts";
import type { Service } from "./unit.ts";
import { boundPaths, isHidden, isWithin, realPath, TEMPORARY } from "./unit.ts";

const READ = 4;
const WRITE = 2;
const ENTER = 1;

interface UnixAccount {
  /** undefined: the user does not exist yet. */
  readonly uid: number | undefined;
  readonly groups: readonly number[];
}

/**
 * Returns warnings and setup commands for anything that would prevent the service from running on this machine. Returns an
 * empty list if the machine is ready.
 */
export function preparations(service: Service): string[] {
  const account = { uid: idsOf("-u", service.user)[0], groups: idsOf("-G", service.user) };
  const commands = missingSteps(service, account).map((command) => `  ${command}`);
  return [
    ...[...new Set(obstacles(service, account))].map((text) => `warning: ${text}`),
    ...(commands.length === 0 ? [] : ["Before the first start, run:", ...commands]),
  ];
}

function* obstacles(service: Service, account: UnixAccount): Generator<string, void> {
  const { user, node, script, files, directories } = service;
  const bound = Object.values(boundPaths(service)).flat();
  // Do not check the permissions of parent directories that systemd hides, such as /home/NAME. Above a bind mount, the
  // service sees empty substitutes that every user may enter.
  const isSeen = (path: string) => !isHidden(path) || bound.some((top) => isWithin(path, top));
  for (const path of [node, script, ...files, ...directories]) {
    for (const parent of [path, realPath(path)].flatMap(parentsOf).filter(isSeen)) {
      if (!may(account, ENTER, parent))
        yield `user ${user} cannot access ${parent}; grant access, move ${path}, or pass a different --user`;
    }
    if (TEMPORARY.test(path) || path.includes("/_npx/"))
      yield `${path} is in a temporary directory and may be deleted`;
  }
  if (!may(account, ENTER, node)) yield `user ${user} cannot execute ${node}`;
  if (!may(account, READ, script)) yield `user ${user} cannot read ${script}`;
  for (const path of directories.filter((one) => existsSync(one))) {
    if (!may(account, WRITE, path))
      yield `user ${user} cannot write to ${path}; if only this node uses it, run ${sudo()}chown -R ${user}: ${quoted(path)}`;
  }
}

function missingSteps({ user, files, directories }: Service, account: UnixAccount): string[] {
  const caller = process.getuid?.();
  const steps: string[] = [];
  if (account.uid === undefined) {
    steps.push(`${sudo()}useradd --system --user-group --no-create-home --shell /sbin/nologin ${user}`);
  }
  const group = account.groups[0] ?? user;
  for (const path of directories.filter((one) => !existsSync(one))) {
    const isOwn = caller === account.uid && may(account, WRITE, parentsOf(path)[0]!);
    steps.push(`${isOwn ? "" : sudo()}install -d -m 0700 -o ${user} -g ${group} ${quoted(path)}`);
  }
  for (const path of files.filter((one) => !existsSync(one) || !may(account, READ, one)).map(quoted)) {
    steps.push(`${sudo()}chgrp ${group} ${path} && ${sudo()}chmod g+r ${path}`);
  }
  return steps;
}

function sudo(): string {
  return process.getuid?.() === 0 ? "" : "sudo ";
}

function idsOf(flag: "-u" | "-G", user: string): number[] {
  const { status, stdout } = spawnSync("id", [flag, user], { encoding: "utf8" });
  return status === 0 ? stdout.trim().split(" ").map(Number) : [];
}

/** Whether the file's mode grants the account this right. Root is no exception, because the service has no capabilities. */
function may(account: UnixAccount, right: number, path: string): boolean {
  const { mode, uid, gid } = statSync(path);
  const shift = uid === account.uid ? 6 : account.groups.includes(gid) ? 3 : 0;
  return ((mode >> shift) & right) !== 0;
}

/** The parent directories that exist, the nearest first. */
function parentsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === path ? [] : [...(existsSync(parent) ? [parent] : []), ...parentsOf(parent)];
}
