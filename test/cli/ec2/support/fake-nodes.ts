import { createHash, X509Certificate } from "node:crypto";
import { BACKUP_OWNER_FILE, BACKUP_TO_FILE, KEEP_ID_FILE } from "../../../../cli/ec2/plan/names.ts";
import type { NodeReport, ReportedStatus } from "../../../../cli/support/cluster/node-report.ts";
import { RaftLiteError } from "../../../../shared/errors.ts";
import { wipedRefusal } from "../../../../shared/membership/identity/peer-refusals.ts";
import { mayBePeer } from "../../../../shared/release.ts";
import type { MemberStatus } from "../../../../shared/replica/messages.ts";
import type { Instance } from "./ec2-instance.ts";
import { FakeBackups } from "./fake-backups.ts";
import type { FakeCloud } from "./fake-cloud.ts";
import { isAllowed } from "./iam-evaluator.ts";
import type { CommandOutcome } from "./ssm-commands.ts";

/** From "running" until a node answers, its bundle fetched and its volume mounted. */
const BOOT_MS = 20_000;
/** How long a node is down when it gets a new bundle. */
const RESTART_MS = 4_000;

/** The settings in an instance's user data. */
interface Told {
  readonly id: string;
  readonly port: string;
  readonly clientPort: string;
  readonly peers: readonly string[];
  /** Whether the node joins its peers' cluster instead of creating a cluster. */
  readonly joins: boolean;
  readonly replaces: string | null;
  /** Whether the node replaces the member with its own id. It does so only once. */
  readonly keepsId: boolean;
  readonly advertise: string;
  readonly volumeId: string;
  readonly secretParameter: string;
  readonly certificateParameter: string;
  readonly tokensParameter: string;
  readonly backupFolder: string;
  readonly backupOwner: string;
  /** The S3 URL of the backup to restore, or "". */
  readonly restoreFrom: string;
  readonly scheme: "http" | "https";
  readonly bundle: { readonly bucket: string; readonly key: string; readonly sha256: string };
}

/** The members of a cluster, each with the volume that holds its data; null: its place is still open. */
type Members = Map<string, string | null>;

interface Installed {
  /** The hash of the bundle as `bundleOf` made it, before its Node was added. */
  readonly sha256: string;
  /** The version of the Node that the bundle names, or null. */
  readonly node: string | null;
  readonly since: number;
}

const GZIP_START = "\x1f\x8b\x08";
const hashOf = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex");

interface Node {
  readonly instance: Instance;
  readonly launched: Told;
  readonly problem: string | null;
}

/**
 * Simulates the nodes on a fake cloud's instances, based on their user data. A node starts if all resources that its user
 * data names exist. A leader is elected if a majority of the configured peers can reach each other.
 */
export class FakeNodes {
  /** The operator's IP address, from TEST-NET-2. */
  operator = "198.51.100.7";
  /** Ids of nodes that never come up, even with all their resources. */
  readonly broken = new Set<string>();
  /** Ids of nodes whose unit is stopped. */
  readonly stopped = new Set<string>();
  /** Ids of nodes that never lead. */
  readonly followers = new Set<string>();
  /** Ids of nodes that respond, but that the leader does not add to the cluster yet. */
  readonly waiting = new Set<string>();
  /** Ids of nodes that only their peers reach. */
  readonly hidden = new Set<string>();
  /** The release of each bundle, by its hash. */
  readonly versions = new Map<string, string>();
  /** The backup that was restored onto each volume. */
  readonly restored = new Map<string, Buffer>();
  /** The hash of a bundle that fails to run. */
  brokenBundle: string | null = null;
  /** The node that first used each volume. The data directory belongs to that node forever. */
  readonly disks = new Map<string, string>();
  /** What each instance runs. */
  readonly installed = new Map<string, Installed>();
  /** Nodes in the order in which they were given other bundles. */
  readonly installs: string[] = [];
  /** By instance: the certificate that it has fetched, and the CA's that came with it. */
  readonly #fetched = new Map<string, { own: X509Certificate; ca: string }>();
  /** By instance: the token list that it has fetched. */
  readonly #tokens = new Map<string, string>();
  readonly backups: FakeBackups;

  readonly #cloud: FakeCloud;
  /** The members of each cluster, by the name of the cluster's secret. */
  readonly #members = new Map<string, Members>();
  readonly #removed = new Set<string>();
  /** Instances whose node has replaced the earlier member with the same id. */
  readonly #rejoined = new Set<string>();

  constructor(cloud: FakeCloud) {
    this.#cloud = cloud;
    this.backups = new FakeBackups(cloud);
    cloud.ssm.commands.execute = (instance, lines) => this.#execute(instance, lines);
  }

  /** Erases the member's data, but keeps its volume. */
  wipe(id: string): void {
    for (const members of this.#members.values()) if (members.has(id)) members.set(id, "wiped");
  }

  /** Returns the status report that the operator gets from the node at `url`. */
  report(url: string, trustedCa: string | null, token: string | null = null): Promise<NodeReport> {
    const asked = new URL(url);
    const nodes = this.nodes();
    const node = nodes.find(({ instance }) => this.#addressesOf(instance).includes(asked.hostname));
    const silent = (reason: string): Promise<NodeReport> => Promise.resolve({ url, status: null, reason });
    if (node === undefined || node.launched.clientPort !== asked.port) return silent("connection refused");
    const isOutside = !this.operator.startsWith("172.31.");
    if (isOutside && asked.hostname === this.#privateOf(node.instance)) return silent("does not answer");
    if (!this.#lets(node.instance, this.operator, node.launched.clientPort)) return silent("does not answer");
    if (this.hidden.has(node.launched.id)) return silent("does not answer");
    if (node.problem !== null) return silent(node.problem);
    if (asked.protocol !== `${node.launched.scheme}:`) return silent("speaks another protocol");
    const fetched = this.#fetched.get(node.instance.id);
    if (fetched && (fetched.ca !== trustedCa || !fetched.own.checkIP(asked.hostname)))
      return silent("its certificate is refused");
    if (
      this.#tokens
        .get(node.instance.id)
        ?.split(/\s+/)
        .includes(token ?? "none") === false
    )
      return Promise.resolve({ url, status: null, reason: "rejected the token", isDenied: true });
    const { status, healthy } = this.#statusOf(node, nodes);
    return Promise.resolve({ url, status, healthy });
  }

  /** Returns the member list that the operator gets from the node at `url`. */
  async members(
    url: string,
    trustedCa: string | null,
    token: string | null = null,
  ): Promise<readonly MemberStatus[]> {
    const report = await this.report(url, trustedCa, token);
    if (report.status === null) throw new RaftLiteError("unreachable", report.reason);
    return this.#membersAt(this.nodes().find(({ launched }) => launched.id === report.status.node)!);
  }

  #membersAt(node: Node): MemberStatus[] {
    const nodes = this.nodes();
    const { leader, members } = this.#clusterOf(node, nodes);
    if (leader === undefined || !members.has(node.launched.id))
      throw new RaftLiteError("no-leader", "No leader");
    return [...members].flatMap(([id, volume]): MemberStatus[] => {
      const state = id === leader.launched.id ? "Leader" : "Follower";
      const contactMs = nodes.some(
        ({ launched, problem }) => launched.volumeId === volume && problem === null,
      )
        ? 0
        : 60_000;
      return volume === null ? [] : [{ id, role: "voter", state, address: "", lag: 0, contactMs }];
    });
  }

  #statusOf(node: Node, nodes: readonly Node[]): { status: ReportedStatus; healthy: boolean } {
    const { leader: elected, members } = this.#clusterOf(node, nodes);
    const leader = elected && this.#arePeers(node, elected) ? elected : undefined;
    const { id } = node.launched;
    const isMember = members.get(id) === node.launched.volumeId;
    const isWiped = !isMember && members.get(id) != null && !this.#keepsId(node);
    const others = isMember
      ? [...members.keys()].filter((other) => other !== id)
      : node.launched.peers.map((address) => address.split("=")[0]!);
    const status: ReportedStatus = {
      node: id,
      state: leader === node ? "Leader" : "Follower",
      term: 1 + this.installs.length,
      leader: (isMember && leader?.launched.id) || null,
      logLength: 1,
      commitIndex: 0,
      lastIndex: 3,
      ...(leader !== elected && { lacksEntries: true }),
      clusterSize: others.length + 1,
      peers: others.map((other) => ({ id: other, address: "", lag: 0 })),
      quiet: false,
      version: this.#versionOf(node),
      problem: isWiped ? wipedRefusal(id, others[0]!).message : null,
      ...(isMember && { clusterId: "fake" }),
    };
    return { status, healthy: isMember && leader !== undefined };
  }

  #versionOf({ instance }: Node): string {
    return this.versions.get(this.installed.get(instance.id)?.sha256 ?? "") ?? "";
  }

  #arePeers(one: Node, other: Node): boolean {
    return mayBePeer(this.#versionOf(one)) === mayBePeer(this.#versionOf(other));
  }

  /** Restores the backup as a cluster of one. Returns false if the instance cannot fetch it. */
  #restore(instance: Instance, { id, volumeId, restoreFrom, secretParameter }: Told): boolean {
    const [, bucket = "", key = ""] = /^s3:\/\/([^/]+)\/(.+)$/.exec(restoreFrom) ?? [];
    const stored = this.#cloud.s3.buckets.get(bucket)?.objects.get(key);
    const policies = instance.profile === null ? [] : this.#cloud.iam.policiesOf(instance.profile);
    const arn = `arn:aws:s3:::${bucket}/${key}`;
    if (
      stored === undefined ||
      !policies.some((text) => isAllowed(JSON.parse(text), "s3:GetObject", arn, {}))
    )
      return false;
    this.restored.set(volumeId, Buffer.from(stored.body));
    this.#members.set(secretParameter, new Map([[id, volumeId]]));
    return true;
  }

  #keepsId({ launched, instance }: Node): boolean {
    return launched.keepsId && !this.#rejoined.has(instance.id);
  }

  /** What curl prints when it asks the node on the node's own instance. */
  #answers(instance: Instance, line: string): CommandOutcome {
    const nodes = this.nodes();
    const node = nodes.find((one) => one.instance === instance);
    if (node === undefined || node.problem !== null || !line.includes(` ${node.launched.scheme}://`))
      return { exitCode: 0, stdout: "\n000", stderr: "" };
    if (this.#tokens.has(instance.id) && !line.includes("/run/raft-lite/secret | curl --header @-"))
      return { exitCode: 0, stdout: '{"code":"unauthorized"}\n200', stderr: "" };
    if (line.endsWith("/v1/members")) {
      return { exitCode: 0, stdout: JSON.stringify(this.#membersAt(node)), stderr: "" };
    }
    const { status, healthy } = this.#statusOf(node, nodes);
    const { logLength, lastIndex, clusterSize, peers, quiet, problem, clusterId, version, ...shown } = status;
    const raft = { lastIndex, clusterSize, peers, quiet, problem, clusterId, version };
    const body = JSON.stringify({ ...shown, log: [], logStart: logLength, raft });
    return { exitCode: 0, stdout: `${body}\n${healthy ? 200 : 503}`, stderr: "" };
  }

  /** Returns the nodes of all running instances, each with the problem that keeps it from serving, if any. */
  nodes(): Node[] {
    this.#cloud.world.settle();
    return [...this.#cloud.ec2.instances.all.values()]
      .filter(({ state }) => state === "running")
      .map((instance) => {
        const launched = readUserData(instance.userData);
        return { instance, launched, problem: this.#problemOf(instance, launched) };
      });
  }

  #problemOf(instance: Instance, launched: Told): string | null {
    const { now } = this.#cloud.world;
    if (this.broken.has(launched.id) || now < instance.runningAt + BOOT_MS) return "connection refused";
    if (this.stopped.has(launched.id)) return "connection refused";
    const volume = this.#cloud.ec2.volumes.all.get(launched.volumeId);
    if (volume?.attachment?.instanceId !== instance.id || volume.attachment.state !== "attached") {
      return `has no volume ${launched.volumeId}`;
    }
    const owner = this.disks.get(volume.id) ?? launched.id;
    if (owner !== launched.id) return `the volume is ${owner}'s`;
    const secret = this.#cloud.ssm.parameters.get(launched.secretParameter);
    if (secret?.type !== "SecureString" || !this.#mayRead(instance, launched.secretParameter))
      return "has no secret";
    if (
      launched.scheme === "https" &&
      !this.#fetched.has(instance.id) &&
      !this.#fetchCertificate(instance, launched)
    )
      return "has no certificate";
    if (!this.#tokens.has(instance.id) && !this.#fetchTokens(instance, launched)) return "has no tokens";
    const running = this.installed.get(instance.id) ?? this.#install(instance, launched.bundle);
    if (running === null) return "has no bundle";
    if (running.sha256 === this.brokenBundle) return "crashes";
    if (now < running.since + RESTART_MS) return "starts again";
    if (launched.restoreFrom && !this.disks.has(volume.id) && !this.#restore(instance, launched))
      return "has no backup";
    this.disks.set(volume.id, launched.id);
    return null;
  }

  #fetchTokens(instance: Instance, { tokensParameter: name }: Told): boolean {
    if (name === "") return true;
    const parameter = this.#cloud.ssm.parameters.get(name);
    if (parameter?.type !== "SecureString" || !this.#mayRead(instance, name)) return false;
    this.#tokens.set(instance.id, parameter.value);
    return true;
  }

  #fetchCertificate(instance: Instance, { certificateParameter: name }: Told): boolean {
    const parameter = this.#cloud.ssm.parameters.get(name);
    if (parameter?.type !== "SecureString" || !this.#mayRead(instance, name)) return false;
    const own = new X509Certificate(parameter.value);
    if (!own.checkIP(this.#privateOf(instance))) return false;
    this.#fetched.set(instance.id, {
      own,
      ca: parameter.value.slice(parameter.value.lastIndexOf("-----BEGIN")),
    });
    return true;
  }

  #install(instance: Instance, bundle: Told["bundle"], delayMs = 0): Installed | null {
    const stored = this.#cloud.s3.buckets.get(bundle.bucket)?.objects.get(bundle.key);
    const policies = instance.profile === null ? [] : this.#cloud.iam.policiesOf(instance.profile);
    if (
      stored === undefined ||
      !policies.some((text) => /s3:GetObject/.test(text) && text.includes(bundle.bucket))
    ) {
      return null;
    }
    if (hashOf(stored.body) !== bundle.sha256) return null;
    const text = Buffer.from(stored.body).toString("latin1");
    const tarballs = [...text.matchAll(/ (\w{64}) s3:\/\/([^/]+)\/(\S+node-v([\d.]+)-\S+)\n/g)];
    for (const [, sha256, bucket = "", key = ""] of tarballs) {
      const tarball = this.#cloud.s3.buckets.get(bucket)?.objects.get(key);
      if (tarball === undefined || hashOf(tarball.body) !== sha256) return null;
    }
    const running = {
      sha256: hashOf(stored.body.subarray(text.lastIndexOf(GZIP_START))),
      node: tarballs[0]?.[4] ?? null,
      since: this.#cloud.world.now - RESTART_MS + delayMs,
    };
    this.installed.set(instance.id, running);
    return running;
  }

  #mayRead(instance: Instance, parameter: string): boolean {
    if (instance.profile === null) return false;
    return this.#cloud.iam
      .policiesOf(instance.profile)
      .some((text) => text.includes("ssm:GetParameter") && text.includes(`parameter${parameter}`));
  }

  /** Returns the cluster that the node belongs to or wants to join, after applying all foundings and joins that are possible. */
  #clusterOf({ launched }: Node, nodes: readonly Node[]): { leader: Node | undefined; members: Members } {
    const well = nodes.filter(
      (one) => one.problem === null && one.launched.secretParameter === launched.secretParameter,
    );
    let members: Members = this.#members.get(launched.secretParameter) ?? new Map();
    const { all: volumes } = this.#cloud.ec2.volumes;
    if (![...members.values()].some((volume) => volume !== null && volumes.has(volume))) members = new Map();
    const leader = this.#leader(well, members);
    if (leader === undefined) return { leader, members };
    if (members.size === 0) {
      for (const peer of [leader.launched.id, ...leader.launched.peers])
        members.set(peer.split("=")[0]!, null);
      this.#members.set(launched.secretParameter, members);
    }
    for (const node of well) {
      const { id, joins, replaces, volumeId } = node.launched;
      if (!joins && members.get(id) === null) members.set(id, volumeId);
      const isComplete = ![...members.values()].includes(null);
      const isReached =
        node.launched.advertise ===
        `${node.launched.scheme}://${this.#privateOf(node.instance)}:${node.launched.port}`;
      if (this.waiting.has(id)) continue;
      if (joins && this.#keepsId(node)) {
        members.set(id, volumeId);
        this.#rejoined.add(node.instance.id);
      }
      if (!joins || members.has(id) || this.#removed.has(id) || !isComplete || !isReached) continue;
      if (replaces !== null && !members.delete(replaces)) continue;
      if (replaces !== null) this.#removed.add(replaces);
      members.set(id, volumeId);
    }
    return { leader, members };
  }

  /** Picks the leader among the healthy nodes. If there are no members yet, picks a node that can create the cluster. */
  #leader(well: readonly Node[], members: Members): Node | undefined {
    const isIn = ({ launched }: Node): boolean =>
      members.size === 0
        ? !launched.joins
        : (members.get(launched.id) ?? launched.volumeId) === launched.volumeId;
    return well.filter(isIn).find((candidate) => {
      const { id, peers } = candidate.launched;
      if (this.followers.has(id) || (members.size > 0 && !members.has(id))) return false;
      const size = members.size || peers.length + 1;
      const reached = well.filter(
        (other) =>
          other !== candidate &&
          isIn(other) &&
          (members.size === 0 || members.has(other.launched.id)) &&
          this.#isKnownTo(candidate, other) &&
          this.#arePeers(candidate, other) &&
          this.#letsNodes(other.instance, candidate.instance, other.launched.port),
      );
      return (reached.length + 1) * 2 > size;
    });
  }

  /** Whether the node knows the address of `other`, from its peer list or because `other` advertised it when joining. */
  #isKnownTo({ launched }: Node, other: Node): boolean {
    const url = `${other.launched.scheme}://${this.#privateOf(other.instance)}:${other.launched.port}`;
    return launched.peers.includes(`${other.launched.id}=${url}`) || other.launched.advertise === url;
  }

  #privateOf(instance: Instance): string {
    return this.#cloud.ec2.interfaces.all.get(instance.interfaceId)?.privateAddress ?? "";
  }

  #addressesOf(instance: Instance): string[] {
    const publicOne = this.#cloud.ec2.interfaces.publicOf(instance.interfaceId)?.address;
    return [this.#privateOf(instance), ...(publicOne === undefined ? [] : [publicOne])];
  }

  #rulesOf(instance: Instance, port: string) {
    const groups = this.#cloud.ec2.interfaces.all.get(instance.interfaceId)?.groups ?? [];
    return groups
      .flatMap((id) => this.#cloud.ec2.network.groups.get(id)?.rules ?? [])
      .filter(({ fromPort, toPort }) => fromPort <= Number(port) && Number(port) <= toPort);
  }

  #letsNodes(to: Instance, from: Instance, port: string): boolean {
    const groups = this.#cloud.ec2.interfaces.all.get(from.interfaceId)?.groups ?? [];
    return this.#rulesOf(to, port).some(({ source }) => groups.includes(source));
  }

  #lets(instance: Instance, address: string, port: string): boolean {
    return this.#rulesOf(instance, port).some(
      ({ source }) => source.includes("/") && within(address, source),
    );
  }

  #execute(instance: Instance, lines: readonly string[]): CommandOutcome {
    const [line = ""] = lines;
    const [program, bucket = "", key = "", sha256 = ""] = line.split(" ");
    if (program === "journalctl") {
      const isLater = line.includes("--after-cursor='s=1;i=2'");
      const said = isLater ? "a later line" : "a line";
      return { exitCode: 0, stdout: `${said} of ${instance.id}\n-- cursor: s=1;i=2\n`, stderr: "" };
    }
    if (line.endsWith("/fetch-secret")) {
      const launched = readUserData(instance.userData);
      const isFetched = this.#fetchCertificate(instance, launched) && this.#fetchTokens(instance, launched);
      return { exitCode: isFetched ? 0 : 1, stdout: "", stderr: "" };
    }
    if (lines.some((one) => /\/backup\b/.test(one)))
      return this.backups.execute(instance, readUserData(instance.userData), lines);
    if (lines.some((one) => one.startsWith("systemctl "))) return this.#control(instance, lines);
    if (program === "curl" || line.includes("| curl ")) return this.#answers(instance, line);
    if (program !== "/opt/raft-lite/fetch")
      return { exitCode: 127, stdout: "", stderr: `${program}: not found` };
    const running = this.#install(instance, { bucket, key, sha256 }, RESTART_MS);
    if (running === null) return { exitCode: 1, stdout: "", stderr: "the bundle could not be fetched" };
    this.installs.push(readUserData(instance.userData).id);
    this.stopped.delete(readUserData(instance.userData).id);
    return { exitCode: 0, stdout: "", stderr: "" };
  }

  /** The scripts of `stop` and `start`. test/system/hosts runs them under a real systemd. */
  #control(instance: Instance, lines: readonly string[]): CommandOutcome {
    const { id } = readUserData(instance.userData);
    const stdout = this.stopped.has(id) ? "inactive\n" : "active\n";
    if (lines.includes("systemctl stop raft-lite.service")) this.stopped.add(id);
    if (lines.includes("systemctl start raft-lite.service")) this.stopped.delete(id);
    return { exitCode: 0, stdout, stderr: "" };
  }
}

function readUserData(text: string): Told {
  const variable = (name: string): string => new RegExp(`^ *${name}=(.*)$`, "m").exec(text)?.[1] ?? "";
  const boot = JSON.parse(/^runcmd:\n- (\[.*\])$/m.exec(text)?.[1] ?? "[]") as string[];
  const [, bucket = "", key = "", sha256 = ""] = boot;
  return {
    id: variable("RAFT_ID"),
    port: variable("RAFT_PORT"),
    clientPort: variable("RAFT_CLIENT_PORT"),
    peers: variable("RAFT_PEERS").split(","),
    joins: variable("RAFT_PEERS_FLAG") === "--join",
    replaces: /^--replace=(.+)$/.exec(variable("RAFT_REPLACE_FLAG"))?.[1] ?? null,
    keepsId: text.includes(`- path: ${KEEP_ID_FILE}\n`),
    advertise: variable("RAFT_ADVERTISE"),
    volumeId: variable("RAFT_VOLUME"),
    secretParameter: variable("RAFT_SECRET_PARAMETER"),
    certificateParameter: variable("RAFT_CERTIFICATE_PARAMETER"),
    tokensParameter: variable("RAFT_AUTH_PARAMETER"),
    backupFolder: new RegExp(`- path: ${BACKUP_TO_FILE}\n.*\n.*\n +(.*)`).exec(text)?.[1] ?? "",
    backupOwner: new RegExp(`- path: ${BACKUP_OWNER_FILE}\n.*\n.*\n +(.*)`).exec(text)?.[1] ?? "",
    restoreFrom: variable("RAFT_RESTORE_FROM"),
    scheme: variable("RAFT_TLS_FLAGS") === "" ? "http" : "https",
    bundle: { bucket, key, sha256 },
  };
}

function within(address: string, cidr: string): boolean {
  const [network = "", length = "32"] = cidr.split("/");
  const value = (text: string): number =>
    text.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
  const size = 2 ** (32 - Number(length));
  return Math.floor(value(address) / size) === Math.floor(value(network) / size);
}
