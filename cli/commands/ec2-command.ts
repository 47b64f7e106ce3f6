import { Command, Option } from "commander";
import { RaftLiteError } from "../../shared/errors.ts";
import { DEFAULT_CLUSTER_NAME, readClusterName } from "../ec2/names.ts";
import type { Tools } from "../ec2/tools.ts";
import type { RequestedCluster } from "../ec2/wanted.ts";
import { onStopSignals } from "../support/stop-signals.ts";
import { readDataGb, readInstanceType, readLines, readNodes, readSubnets, readWait } from "./ec2-flags.ts";

const DEFAULT_WAIT_SECONDS = 300;

type Ec2Commands = typeof import("../ec2/commands/commands.ts");
type Ec2CommandName = Exclude<keyof Ec2Commands, "realTools">;
type Options<Chosen extends Ec2CommandName> = Parameters<Ec2Commands[Chosen]>[0];

/** `raft-lite ec2 …`: a cluster on EC2. */
export function ec2Command(): Command {
  const parent = new Command("ec2").description(
    "a cluster on EC2: three instances in three zones (docs/operating/ec2.md)",
  );
  /** The flags, once read, are the options of the command in cli/ec2/commands. A later `action` replaces this one. */
  const subcommand = (name: Ec2CommandName, description: string): Command =>
    parent
      .command(name)
      .description(description)
      .option("--name <name>", "name of the cluster", readClusterName, DEFAULT_CLUSTER_NAME)
      .option("--region <region>", "region of AWS (default: as AWS's own tools are set)")
      .option("--json", "print one JSON document; what goes on goes to stderr")
      .action((flags: Options<Ec2CommandName>) => run(name, flags));

  subcommand("up", "make the cluster, or what is missing of it, and wait until it can be used")
    .option("--nodes <3|5>", "3 or 5 nodes (default: 3)", readNodes)
    .option("--instance-type <type>", "instance type of the nodes (default: t3.small)", readInstanceType)
    .option("--client-cidr <cidr>", "who may reach the clients' port: auto is this machine (default: auto)")
    .option("--data-gb <gb>", "size of each node's data volume (default: 10)", readDataGb)
    .option(
      "--subnets <ids>",
      "subnets in three zones at least (default: those of the default VPC)",
      readSubnets,
    )
    .option("--private", "no public addresses")
    .option(
      "--wait <seconds>",
      "how long to wait for a leader and for all nodes; 0: not at all",
      readWait,
      DEFAULT_WAIT_SECONDS,
    )
    .option("--dry-run", "show the plan and what it costs, and change nothing")
    .option("--yes", "do not ask")
    .action((flags: Options<"up"> & RequestedCluster) => run("up", { ...flags, requested: flags }));

  subcommand("status", "show instances and nodes; exit code 1 without a quorum");

  subcommand("logs", "print what the nodes say, through Systems Manager")
    .option("-f, --follow", "go on until CTRL+C")
    .option("--node <id>", "of one node (default: all)")
    .option("--lines <count>", "of each node, to begin with", readLines, 200);

  subcommand("command", 'run one command: "SET x=5", "GET x", "DEL x" or "CAS x 5 6"')
    .argument("<command...>", "the command; best in quotes")
    .action((words: string[], flags: Options<"command">) => run("command", { ...flags, words }));

  subcommand("ca", "print the certificate of the cluster's CA, for --ca and curl --cacert");

  subcommand("update", "bring this version to the nodes, one after the other, the leader last")
    .option("--rollback", "go back to the version before the last update")
    .option(
      "--wait <seconds>",
      "how long to wait for each node; 0: not at all",
      readWait,
      DEFAULT_WAIT_SECONDS,
    )
    .option("--yes", "do not ask");

  subcommand("replace", "give a node a new instance with its data; where that is lost, start a new node")
    .argument("<node>", "id of the node, such as A")
    .option("--instance-type <type>", "the cluster's instance type from now on", readInstanceType)
    .option(
      "--wait <seconds>",
      "how long to wait for the node; 0: not at all (default: 300, and 0 where no node answers before)",
      readWait,
    )
    .option("--new-node", "its data is damaged: start a new node with another id in its place")
    .addOption(
      new Option(
        "--keep-id",
        "its data is lost or damaged: bring it back with its id, its addresses and an empty volume",
      ).conflicts("newNode"),
    )
    .option(
      "--force",
      "also where the others have no majority without it; with --keep-id: also a node that is well",
    )
    .option("--yes", "do not ask")
    .action((node: string, flags: Options<"replace">) => run("replace", { ...flags, node }));

  subcommand("authorize", "say who may reach the clients' port from now on")
    .option("--client-cidr <cidr>", "auto is this machine", "auto")
    .option("--add", "beside those who may now");

  subcommand("destroy", "take the cluster away; its data volumes stay unless told otherwise")
    .option("--delete-data", "the data volumes, too")
    .option("--yes", "do not ask");

  subcommand(
    "doctor",
    "check credentials, region, quotas and permissions, and print the policy that is needed",
  )
    .option("--policy", "print the IAM policy alone")
    .option("--nodes <3|5>", "for 3 or 5 nodes (default: 3, or as many as the cluster has)", readNodes)
    .option("--instance-type <type>", "of this type (default: t3.small, or the cluster's)", readInstanceType)
    .option(
      "--subnets <ids>",
      "in these subnets (default: those of the default VPC, or the cluster's)",
      readSubnets,
    )
    .option("--private", "without public addresses")
    .action((flags: Options<"doctor"> & RequestedCluster) => run("doctor", { ...flags, requested: flags }));

  return parent;
}

/** Runs a command until it ends or the user stops it. All flags are checked before the SDK is loaded. */
async function run<Chosen extends Ec2CommandName>(name: Chosen, options: Options<Chosen>): Promise<void> {
  const commands = await import("../ec2/commands/commands.ts");
  const command = commands[name] as (options: object, tools: Tools) => Promise<number>;
  const stop = new AbortController();
  const { promise: stopped, resolve, reject } = Promise.withResolvers<number>();
  onStopSignals(() => {
    stop.abort();
    // `logs --follow` has no other end. Of the others every step can be repeated, so none is waited for.
    if (name === "logs") return resolve(0);
    const message = "stopped; what was done is kept, and the same line goes on from there";
    reject(new RaftLiteError("interrupted", message));
  });
  process.exitCode = await Promise.race([command(options, commands.realTools(stop.signal)), stopped]);
}
