import type { Command } from "commander";
import { runProgram } from "./cli/program.ts";

/** In the order of the help. */
const COMMANDS = new Map<string, () => Promise<Command>>([
  ["start", async () => (await import("./cli/start-command.ts")).startCommand()],
  ["node", async () => (await import("./cli/node-command.ts")).nodeCommand()],
  ["status", async () => (await import("./cli/status-command.ts")).statusCommand()],
  ["members", async () => (await import("./cli/members-command.ts")).membersCommand()],
  ["command", async () => (await import("./cli/command-command.ts")).commandCommand()],
  ["lock", async () => (await import("./cli/lock-command.ts")).lockCommand()],
  ["certs", async () => (await import("./cli/certs-command.ts")).certsCommand()],
  ["chaos", async () => (await import("./cli/chaos-command.ts")).chaosCommand()],
  ["lab", async () => (await import("./cli/lab-command.ts")).labCommand()],
  ["backup", async () => (await import("./cli/backup-command.ts")).backupCommand()],
  ["restore", async () => (await import("./cli/restore-command.ts")).restoreCommand()],
  ["service", async () => (await import("./cli/service-command.ts")).serviceCommand()],
  ["verify", async () => (await import("./cli/verify-command.ts")).verifyCommand()],
  ["ec2", async () => (await import("./cli/ec2/ec2-command.ts")).ec2Command()],
]);

// Loading modules is most of a start, so the other commands are loaded only for the help.
const named = COMMANDS.get(process.argv[2] ?? "");
await runProgram(await Promise.all(named ? [named()] : [...COMMANDS.values()].map((load) => load())));
