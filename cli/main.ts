import type { Command } from "commander";
import { runProgram } from "./support/arguments/program.ts";

/** The subcommands, in the order in which the help lists them. */
const COMMANDS = new Map<string, () => Promise<Command>>([
  ["start", async () => (await import("./commands/start-command.ts")).startCommand()],
  ["node", async () => (await import("./commands/node-command.ts")).nodeCommand()],
  ["status", async () => (await import("./commands/status-command.ts")).statusCommand()],
  ["health", async () => (await import("./commands/health-command.ts")).healthCommand()],
  ["members", async () => (await import("./commands/members-command.ts")).membersCommand()],
  ["command", async () => (await import("./commands/command-command.ts")).commandCommand()],
  ["kv", async () => (await import("./commands/kv-command.ts")).kvCommand()],
  ["lock", async () => (await import("./commands/lock-command.ts")).lockCommand()],
  ["locks", async () => (await import("./commands/locks-command.ts")).locksCommand()],
  ["certs", async () => (await import("./commands/certs-command.ts")).certsCommand()],
  ["chaos", async () => (await import("./commands/chaos-command.ts")).chaosCommand()],
  ["lab", async () => (await import("./commands/lab-command.ts")).labCommand()],
  ["backup", async () => (await import("./commands/backup-command.ts")).backupCommand()],
  ["restore", async () => (await import("./commands/restore-command.ts")).restoreCommand()],
  ["service", async () => (await import("./commands/service-command.ts")).serviceCommand()],
  ["verify", async () => (await import("./commands/verify-command.ts")).verifyCommand()],
  ["ec2", async () => (await import("./commands/ec2-command.ts")).ec2Command()],
]);

// Load only the named command, because loading modules dominates the start time. The help needs all commands.
const named = COMMANDS.get(process.argv[2] ?? "");
await runProgram(await Promise.all(named ? [named()] : [...COMMANDS.values()].map((load) => load())));
