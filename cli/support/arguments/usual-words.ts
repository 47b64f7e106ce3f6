import type { Command } from "commander";
import { pathOf } from "./command-tree.ts";
import { isFlag } from "./typed-words.ts";

/**
 * Maps commands that users know from other stores to the equivalent `raft-lite` command, for suggestions. Exact synonyms are
 * defined as commander aliases instead. Commander itself suggests only similar spellings.
 */
const USUAL: readonly (readonly [typed: RegExp, meant: string])[] = [
  [/^(get|(kv )?(read|cat|show))$/, "kv get KEY"],
  [/^(put|set|(kv )?(write|add|create|update))$/, "kv put KEY VALUE"],
  [/^(delete|del|rm|remove)$/, "kv delete KEY"],
  [/^(list|ls|keys|(kv )?scan|kv get --?prefix|kv (get|list) --?(recurse|keys))$/, "kv list PREFIX"],
  [/^kv delete --?(r|recurse|recursive)$/, "kv delete --prefix PREFIX"],
  [/^((kv )?cas|kv put (-cas|--?(modify-index|prev-index|if-match)))$/, "kv put KEY VALUE --cas INDEX"],
  [/^((kv )?setnx|kv put --?(nx|if-not-exists|if-absent|create))$/, "kv put KEY VALUE --cas 0"],
  [/^((kv )?(setex|expire)|kv put --(ex|expires?|expiry|lease))$/, "kv put KEY VALUE --expire-in DURATION"],
  [/^watch$/, "kv watch KEY"],
  [/^kv watch (-prefix|--?(r|recurse|recursive))$/, "kv watch --prefix PREFIX"],
  [/^(export|(kv )?dump)$/, "kv export"],
  [/^kv export (--?(o|out|output|file)|\S+ \S+\.json)$/, "kv export PREFIX > FILE"],
  [/^lock --?(no-?wait|nonblock)$/, "lock NAME --try -- PROGRAM"],
  [/^(import|(kv )?load)$/, "kv import FILE"],
  [/^(healthcheck|healthz|ready)$/, "health"],
  [/^(info|ping|leader|endpoint|cluster)$/, "status"],
  [/^(peers|nodes|operator)$/, "members"],
  [/^(leave|force-leave)$/, "members remove ID"],
  [/^(members? )?(move-leader|transfer-leader(ship)?|step-?down)$|^transfer$/, "members transfer ID"],
  [/^(du|kv (size|usage))$/, "kv du PREFIX"],
  [/^join$/, "node --id ID --join URL"],
  [/^(agent|server|serve)$/, "node --id ID"],
  [/^--(id|peers)$/, "node --id ID --port PORT --peers LIST"],
  [/^(up|run|dev|init)$/, "start"],
  [/^(snapshot|save|backup save)$/, "backup FILE"],
  [/^(snapshot|backup) restore$/, "restore FILE --data-dir DIR --id ID"],
  [/^(sessions?|lease|locks? (list|ls))$/, "locks"],
  [
    /^(unlock|release|locks (unlock|break|end|free|delete|del|rm|remove))$/,
    "locks release NAME --session SESSION",
  ],
  [/^(kill|chaos (kill|down|pause))$/, "chaos stop ID"],
  [/^chaos (restart|resume|up)$/, "chaos start ID"],
  [/^chaos (partition|isolate|disconnect)$/, "chaos cut ID"],
  [/^chaos (heal|connect)$/, "chaos reconnect ID"],
  [/^(deploy|ec2 (create|deploy|start|launch))$/, "ec2 up"],
  [/^ec2 (down|delete|rm|terminate)$/, "ec2 destroy"],
  [/^ec2 (list|ls|health)$/, "ec2 status"],
  [/^ec2 upgrade$/, "ec2 update"],
];

/** Returns the command that the user probably meant by an invalid command line, without the program's name. */
export function meantBy(command: Command): string | undefined {
  const operands = command.args.filter((word) => !isFlag(word));
  const flags = command.args.filter(isFlag).map((flag) => flag.split("=", 1));
  const ends = [operands.slice(0, 2), operands.slice(0, 1), ...flags];
  const lines = ends.map((end) => [...pathOf(command), ...end].join(" ").toLowerCase());
  return lines.flatMap((line) => USUAL.filter(([typed]) => typed.test(line)))[0]?.[1];
}
