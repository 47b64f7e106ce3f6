import type { Command } from "commander";
import { runProgram } from "./support/arguments/program.ts";

type Load = () => Promise<Command>;

/** The subcommands under their headings, in the order in which the help lists them. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, Load>>>> = {
  "Run a cluster:": {
    start: async () => (await import("./commands/start-command.ts")).startCommand(),
    node: async () => (await import("./commands/node-command.ts")).nodeCommand(),
    ec2: async () => (await import("./commands/ec2-command.ts")).ec2Command(),
  },
  "Use the store:": {
    kv: async () => (await import("./commands/kv-command.ts")).kvCommand(),
    command: async () => (await import("./commands/command-command.ts")).commandCommand(),
    lock: async () => (await import("./commands/lock-command.ts")).lockCommand(),
    locks: async () => (await import("./commands/locks-command.ts")).locksCommand(),
  },
  "Operate a cluster:": {
    status: async () => (await import("./commands/status-command.ts")).statusCommand(),
    health: async () => (await import("./commands/health-command.ts")).healthCommand(),
    members: async () => (await import("./commands/members-command.ts")).membersCommand(),
    backup: async () => (await import("./commands/backup-command.ts")).backupCommand(),
    restore: async () => (await import("./commands/restore-command.ts")).restoreCommand(),
    certs: async () => (await import("./commands/certs-command.ts")).certsCommand(),
    service: async () => (await import("./commands/service-command.ts")).serviceCommand(),
  },
  "Learn and test:": {
    lab: async () => (await import("./commands/lab-command.ts")).labCommand(),
    chaos: async () => (await import("./commands/chaos-command.ts")).chaosCommand(),
    verify: async () => (await import("./commands/verify-command.ts")).verifyCommand(),
  },
};

const all = Object.entries(GROUPS).flatMap(([group, loads]) =>
  Object.entries(loads).map(([name, load]) => ({ group, name, load })),
);
// Load only the named command, because loading modules dominates the start time. The help needs all commands.
const named = all.filter(({ name }) => name === process.argv[2]);
const wanted = named.length > 0 ? named : all;
await runProgram(await Promise.all(wanted.map(async ({ group, load }) => (await load()).helpGroup(group))));
