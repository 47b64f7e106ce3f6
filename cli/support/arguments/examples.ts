import type { Command } from "commander";
import { pathOf } from "./command-tree.ts";

/**
 * Example commands for the help. A subcommand's help shows the examples that begin with its name. The top-level help shows
 * those marked `isFirstStep`.
 */
const EXAMPLES: readonly (readonly [purpose: string, line: string, isFirstStep?: true])[] = [
  ["Run three nodes on this machine", "start", true],
  ["Run five nodes on ports 9000 to 9004", "start --nodes 5 --port 9000"],
  ["Run one node of a new three-node cluster", "node --id A --peers 10.0.0.2:8000,10.0.0.3:8000"],
  ["Add a node to a running cluster", "node --id D --join 10.0.0.1:8000"],
  ["Store a value", "kv put app/color green", true],
  ["Store a value that expires after five minutes", "kv put code/ann 4711 --expire-in 5m"],
  ["Store a value that begins with a hyphen", "kv put app/options -- -Xmx2g"],
  ["Store a file only if the key does not exist", "kv put app/logo --file logo.png --cas 0"],
  ["Print a value", "kv get app/color", true],
  ["Print a value while the cluster has no leader", "kv get app/color --stale"],
  ["List the keys that begin with app/", "kv list app/"],
  ["List them with their values", "kv list app/ --values"],
  ["Delete one key", "kv delete app/color"],
  ["Delete all keys that begin with app/", "kv delete --prefix app/"],
  ["Print each change under app/", "kv watch --prefix app/"],
  ["Save the keys under app/ to a file", "kv export app/ > app.json"],
  ["Import an export file into another cluster", "kv import app.json --url 10.0.0.1:8000"],
  ["Show which folders are the largest", "kv du"],
  ["Compare the keys on three members", "kv check --url 10.0.0.1:8000,10.0.0.2:8000,10.0.0.3:8000"],
  ["Show the leader and the followers", "status", true],
  ["Show the status of a remote cluster", "status --url 10.0.0.1:8000"],
  ["Check the node in this container", "health"],
  ["Check a node on another machine", "health --url 10.0.0.1:8000"],
  ["List the members", "members list"],
  ["Make member B the leader", "members transfer B"],
  ["Remove member C", "members remove C"],
  ["Set x to 5", 'command "SET x=5"'],
  ["Run a script on only one machine at a time", "lock jobs/backup -- ./backup.sh --full"],
  ["Show the holder of each lock", "locks"],
  ["Release a lock whose holder has died", "locks release jobs/backup --session SESSION"],
  ["Create a certificate for three machines", "certs tls --hosts 10.0.0.1,10.0.0.2,10.0.0.3"],
  ["Stop the leader to trigger an election", "chaos stop leader"],
  ["Start all stopped nodes", "chaos start"],
  ["Back up a running cluster", "backup monday.backup --url 10.0.0.1:8000"],
  ["Create a new cluster's first node from a backup", "restore monday.backup --data-dir restored --id A"],
  [
    "Write a systemd unit for node A",
    "service --id A --data-dir /var/lib/raft-lite --peers 10.0.0.2:8000,10.0.0.3:8000 > raft-lite.service",
  ],
  ["Check the recordings of the local cluster", "verify .raft-lite"],
  ["Check your AWS account before you create a cluster", "ec2 doctor --region REGION"],
  ["Show what a cluster on EC2 would cost", "ec2 up --region REGION --dry-run", true],
  ["Create the cluster", "ec2 up --region REGION"],
  ["Show the cluster's instances and nodes", "ec2 status"],
  ["Follow node A's log", "ec2 logs --node A --follow"],
  ["Set x to 5", 'ec2 command "SET x=5"'],
  ["Crash the leader", "ec2 stop leader"],
  ["Start every stopped node", "ec2 start"],
  ["Run the lab on the instances and write a report", "ec2 lab"],
  ["Save the CA certificate for curl", "ec2 ca > ca.pem"],
  ["Save the admin token for --token-file", "ec2 token > token"],
  ["Replace the token list", "ec2 token --set tokens.txt"],
  ["Install this release on all nodes", "ec2 update"],
  ["Move node B to a new instance", "ec2 replace B"],
  ["Add this machine to the allowed clients", "ec2 authorize --add"],
  ["Delete the cluster and its data", "ec2 destroy --delete-data"],
];

/** The end of a command's help. Empty for `lab`, which has its own examples. */
export function examplesOf(command: Command): string {
  const isOf = (one: Command, line: string): boolean => `${line} `.startsWith(`${pathOf(one).join(" ")} `);
  const shown = EXAMPLES.filter(([, line, isFirstStep]) =>
    command.parent === null
      ? isFirstStep && command.commands.some((one) => isOf(one, line))
      : isOf(command, line),
  );
  const lines = shown.map(([purpose, line]) => `    # ${purpose}\n    raft-lite ${line}`);
  return lines.length === 0 ? "" : `\nExamples:\n${lines.join("\n")}`;
}
