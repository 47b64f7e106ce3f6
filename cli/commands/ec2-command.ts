import { Command, Option } from "commander";
import { RaftLiteError } from "../../shared/errors.ts";
import type { Tools } from "../ec2/context/tools.ts";
import { DEFAULT_CLUSTER_NAME, readClusterName } from "../ec2/plan/names.ts";
import type { RequestedCluster } from "../ec2/preflight/wanted.ts";
import { onStopSignals } from "../support/process/stop-signals.ts";
import {
  readBackupAccount,
  readBackupTo,
  readDataGb,
  readInstanceProfile,
  readInstanceType,
  readLines,
  readNodes,
  readSubnets,
  readWait,
} from "./ec2-flags.ts";

const DEFAULT_WAIT_SECONDS = 300;

type Ec2Commands = typeof import("../ec2/commands/commands.ts");
type Ec2CommandName = Exclude<keyof Ec2Commands, "realTools">;
type Options<Chosen extends Ec2CommandName> = Parameters<Ec2Commands[Chosen]>[0];

/** `raft-lite ec2 …`: a cluster on EC2. `run` receives the chosen command with its parsed flags. */
export function ec2Command(run: typeof runUntilStopped = runUntilStopped): Command {
  const parent = new Command("ec2")
    .summary("manage a cluster on EC2")
    .description("manage a cluster on EC2: three instances in three zones (docs/operating/ec2.md)");
  /**
   * Defines a subcommand, whose parsed flags become the options of its function in cli/ec2/commands. The caller may override
   * `action`.
   */
  const subcommand = (name: Ec2CommandName, description: string): Command =>
    parent
      .command(name)
      .description(description)
      .option("--name <name>", "name of the cluster", readClusterName, DEFAULT_CLUSTER_NAME)
      .option("--region <region>", "AWS region (default: same as the AWS CLI)")
      .option("--json", "print one JSON document; progress goes to stderr")
      .action((flags: Options<Ec2CommandName>) => run(name, flags));

  subcommand("up", "create the cluster or any missing resources, and wait until it is ready")
    .option("--nodes <3|5>", "3 or 5 nodes (default: 3)", readNodes)
    .option("--instance-type <type>", "instance type of the nodes (default: t3.small)", readInstanceType)
    .option(
      "--client-cidr <cidr>",
      "IPv4 CIDR blocks allowed to reach the client port; auto means this machine (default: auto; with --private, the VPC)",
    )
    .option("--data-gb <gb>", "size of each node's data volume (default: 10)", readDataGb)
    .option(
      "--subnets <ids>",
      "subnets in at least three zones (default: the default VPC's subnets)",
      readSubnets,
    )
    .option("--private", "do not assign Elastic IPs; clients connect from within the VPC")
    .option(
      "--instance-profile <name>",
      "use an existing instance profile, for accounts that cannot create roles (default: create one)",
      readInstanceProfile,
    )
    .option("--auth", "require a token from clients (the default for a new cluster)")
    .option("--no-auth", "serve all clients that reach the port, without a token; only for a new cluster")
    .option(
      "--backup-to <url>",
      "back up now and every hour to s3://BUCKET/PREFIX, or stop with none",
      readBackupTo,
    )
    .option(
      "--backup-account <id>",
      "AWS account that owns the backup bucket (default: the cluster's account)",
      readBackupAccount,
    )
    .option(
      "--restore <file>",
      "create the cluster from this backup (plain or gzipped); only for a new cluster",
    )
    .option(
      "--wait <seconds>",
      "how long to wait for a leader and all nodes; 0 skips the wait",
      readWait,
      DEFAULT_WAIT_SECONDS,
    )
    .option("--dry-run", "show the plan and its cost without changing anything")
    .option("--yes", "do not ask for confirmation")
    .action((flags: Options<"up"> & RequestedCluster) => run("up", { ...flags, requested: flags }));

  subcommand("status", "show instances and nodes; exits with 1 if there is no quorum");

  subcommand("logs", "fetch the nodes' logs through Systems Manager")
    .option("-f, --follow", "keep printing new lines until you press Ctrl+C")
    .option("--node <id>", "print only this node's log (default: all)")
    .option("--lines <count>", "number of recent lines to print per node", readLines, 200);

  subcommand("command", 'run one command: "SET x=5", "GET x", "DEL x" or "CAS x 5 6"')
    .argument("<command...>", "the command, in quotes")
    .action((words: string[], flags: Options<"command">) => run("command", { ...flags, words }));

  subcommand(
    "stop",
    "crash a node with kill -9; it stays down until you start it, update to another version or reboot",
  )
    .argument("<node>", 'node ID, such as A, or "leader"')
    .option("--force", "stop the node even if the cluster would lose quorum")
    .action((node: string, flags: Options<"stop">) => run("stop", { ...flags, node }));

  subcommand("start", "start a stopped node")
    .argument("[node]", "node ID (default: all stopped nodes)")
    .action((node: string | undefined, flags: Options<"start">) => run("start", { ...flags, node }));

  subcommand("lab", "run the lab on the instances, including two crashes, and write a report")
    .option("--out <dir>", "output directory for report.html and report.md", "lab-report")
    .option("--student <name>", "your name, printed at the top of the report")
    .option("--yes", "do not ask for confirmation");

  subcommand("ca", "print the cluster's CA certificate, for use with --ca or curl --cacert");

  subcommand("token", 'print the first token with the "all" permission, for use with --token-file').option(
    "--set <file>",
    "replace the token list on the running nodes instead",
  );

  subcommand("update", "install this release on one node at a time, ending with the leader")
    .option("--rollback", "roll back to the version before the last update")
    .option("--dry-run", "show the plan without changing anything")
    .option(
      "--wait <seconds>",
      "how long to wait for each node; 0 skips the wait",
      readWait,
      DEFAULT_WAIT_SECONDS,
    )
    .option("--yes", "do not ask for confirmation");

  subcommand("replace", "move a node and its data to a new instance; if the data is lost, start a new node")
    .argument("<node>", "node ID, such as A")
    .option("--instance-type <type>", "new instance type for the cluster", readInstanceType)
    .option(
      "--wait <seconds>",
      "how long to wait for the node; 0 skips the wait (default: 300, or 0 if no node was responding)",
      readWait,
    )
    .option("--new-node", "for damaged data: start a node with a new ID instead")
    .addOption(
      new Option(
        "--keep-id",
        "for lost or damaged data: keep the node's ID and addresses, but use an empty volume",
      ).conflicts("newNode"),
    )
    .option(
      "--force",
      "continue even if the other nodes have no quorum; with --keep-id: replace the node even if it is healthy",
    )
    .option("--yes", "do not ask for confirmation")
    .action((node: string, flags: Options<"replace">) => run("replace", { ...flags, node }));

  subcommand("authorize", "set which addresses may reach the client port")
    .option(
      "--client-cidr <cidr>",
      "comma-separated IPv4 CIDR blocks; auto means this machine, or a private cluster's VPC",
      "auto",
    )
    .option("--add", "keep the blocks that are already allowed");

  subcommand("destroy", "delete the cluster, except for its data volumes")
    .option("--delete-data", "delete the data volumes too")
    .option("--yes", "do not ask for confirmation");

  subcommand(
    "doctor",
    "check credentials, region, quotas and permissions, and print the IAM policy if a check fails",
  )
    .option("--policy", "print only the IAM policy")
    .option("--nodes <3|5>", "check for 3 or 5 nodes (default: 3, or the existing cluster's size)", readNodes)
    .option(
      "--instance-type <type>",
      "check for this instance type (default: t3.small, or the existing cluster's type)",
      readInstanceType,
    )
    .option(
      "--subnets <ids>",
      "check these subnets (default: the subnets of the default VPC or the existing cluster)",
      readSubnets,
    )
    .option("--private", "check for nodes without Elastic IPs")
    .option(
      "--instance-profile <name>",
      "check for this existing instance profile (default: a new profile, or the one the cluster uses)",
      readInstanceProfile,
    )
    .action((flags: Options<"doctor"> & RequestedCluster) => run("doctor", { ...flags, requested: flags }));

  return parent;
}

/** Runs a command until it ends or the user stops it. All flags are checked before the SDK is loaded. */
async function runUntilStopped<Chosen extends Ec2CommandName>(
  name: Chosen,
  options: Options<Chosen>,
): Promise<void> {
  const commands = await import("../ec2/commands/commands.ts");
  const command = commands[name] as (options: object, tools: Tools) => Promise<number>;
  const stop = new AbortController();
  const { promise: stopped, resolve, reject } = Promise.withResolvers<number>();
  onStopSignals(() => {
    stop.abort();
    // A signal is the normal end of `logs --follow`. Other commands do not wait for the current step, because every step can
    // be repeated.
    if (name === "logs") return resolve(0);
    // The lab ends by itself, after it has started the node that it crashed.
    if (name === "lab") return;
    const message = "interrupted; completed steps are kept, so run the same command again to resume";
    reject(new RaftLiteError("interrupted", message));
  });
  process.exitCode = await Promise.race([command(options, commands.realTools(stop.signal)), stopped]);
}
