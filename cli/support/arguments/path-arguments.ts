import type { Command } from "commander";
import { checkPath } from "../../../ec2-node/options/paths.ts";

/** Checks every path that the command was given. Flags and arguments take a path if their placeholder is `file` or `dir`. */
export function checkPaths(command: Command): void {
  for (const [at, argument] of command.registeredArguments.entries()) {
    if (!/^(file|dir)$/.test(argument.name())) continue;
    for (const path of [command.processedArgs[at] ?? []].flat())
      checkPath(argument.name().toUpperCase(), path);
  }
  for (const option of command.options) {
    const path: unknown = command.getOptionValue(option.attributeName());
    if (!/<(file|dir)\b/.test(option.flags) || typeof path !== "string") continue;
    if (command.getOptionValueSource(option.attributeName()) === "env")
      checkPath(option.envVar!, path.trim());
    else checkPath(option.long!, path);
  }
  if (command.parent !== null) checkPaths(command.parent);
}
