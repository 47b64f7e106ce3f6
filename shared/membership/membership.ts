import type { RpcClient } from "../peers/rpc-client.ts";
import type { AppendEntries, LogIndex, Message, NodeId } from "../raft/types.ts";
import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { DiskQuota } from "../replica/disk/disk-quota.ts";
import type { Lifecycle } from "../replica/hibernation.ts";
import type { LogTail } from "../replica/log/log-tail.ts";
import type { Fingerprint, NodeMessage } from "../replica/messages.ts";
import type { Members } from "../replica/neighbors.ts";
import type { NodeReporter } from "../replica/observe/node-reporter.ts";
import type { Clock } from "../replica/ports.ts";
import { mintId } from "../replica/ports.ts";
import type { Services } from "../replica/services.ts";
import type { MachineKind } from "../replica/state-machine/kind.ts";
import type { Turns } from "../replica/turns.ts";
import { damaged } from "../storage/entry-row.ts";
import type { IncarnationHistory } from "../storage/incarnation-history.ts";
import type { LogStore } from "../storage/log-store.ts";
import type { PeerRecords } from "../storage/peer-records.ts";
import { Applicants } from "./discovery/applicants.ts";
import { Dialing } from "./discovery/dialing.ts";
import { JoinRequests } from "./discovery/join-requests.ts";
import { OutdatedAddresses } from "./discovery/member-addresses.ts";
import { PeerAdmission } from "./discovery/peer-admission.ts";
import { PeerDirectory } from "./discovery/peer-directory.ts";
import { Waker } from "./discovery/waking.ts";
import { Gate } from "./gate.ts";
import { DivergenceDetector } from "./identity/divergence-detector.ts";
import { RollbackDetector } from "./identity/rollback-detector.ts";
import type { NodeOptions } from "./node-options.ts";
import { Reconciler } from "./reconciler.ts";
import { Survey } from "./survey.ts";
import { Upkeep } from "./upkeep.ts";

interface MembershipParts {
  readonly clock: Clock;
  readonly core: CoreRequests;
  readonly diskQuota: DiskQuota;
  readonly id: NodeId;
  readonly incarnations: IncarnationHistory;
  readonly kind: MachineKind;
  readonly lifecycle: Lifecycle;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly peerRecords: PeerRecords;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly rpc: RpcClient;
  readonly services: Services;
  readonly tail: LogTail;
  readonly turns: Turns;
}

/** Who is in the cluster, where, and with which data. It attaches the services that keep this in step with the log. */
export class Membership implements Members {
  readonly directory: PeerDirectory;
  readonly rollbackDetector: RollbackDetector;
  readonly divergence: DivergenceDetector;
  readonly gate: Gate;
  readonly isGroup: boolean;
  /** Resolves when the node knows its cluster, or has asked all of its peers for one. */
  readonly discoveryDone: Promise<void>;

  constructor(parts: MembershipParts) {
    const { options, raft, rpc, services } = parts;
    const rollbackDetector = new RollbackDetector(parts);
    const directory = createDirectory(parts, rollbackDetector);
    const shared = { ...parts, directory, rollbackDetector, resumeUpkeep: (): void => upkeep.resume() };
    const divergence = new DivergenceDetector({ ...shared, outbox: rpc });
    const applicants = new Applicants(shared);
    const dialing = new Dialing(shared);
    const waker = new Waker(shared);
    const joinRequests = new JoinRequests({ ...shared, applicants, waker });
    const admission = new PeerAdmission({ ...shared, dialing, joinRequests, waker });
    const reconciler = new Reconciler({
      ...shared,
      applicants,
      outdatedAddresses: new OutdatedAddresses(shared),
    });
    const upkeep = new Upkeep({ ...shared, dialing, reconciler });

    services.attach({
      on: {
        configuration: () =>
          directory.setConfiguration(raft.configurationIndex === 0 ? null : raft.configuration),
        configurationCommitted(configuration) {
          if (directory.clusterId === null) directory.bind(configuration.clusterId);
          directory.setCommitted(configuration);
        },
        followerLostEntry: (follower, index) =>
          rollbackDetector.recordLoss(directory.known.storeIdOf(follower), index),
        LogsDiffer: (message) => divergence.take(message),
      },
    });
    services.attach(upkeep);
    if (options.start?.type === "auto-join") {
      directory.setPlan(null);
      if (directory.clusterId === null)
        services.attach(new Survey({ ...shared, dialing, reconciler }, options.start.createSurveyor));
    }

    this.directory = directory;
    this.rollbackDetector = rollbackDetector;
    this.divergence = divergence;
    this.gate = new Gate({ ...shared, admission, divergence });
    this.isGroup = options.start?.type === "group";
    this.discoveryDone = reconciler.discoveryDone;
  }

  get clusterId(): string | null {
    return this.directory.own.clusterId;
  }

  get isOutside(): boolean {
    return this.directory.discovery.outside !== null;
  }

  addressOf(id: NodeId): string | null {
    return this.directory.known.addressOf(id);
  }

  runOf(id: NodeId): string | undefined {
    return this.directory.known.reports.get(id)?.run;
  }

  screen(message: Message): Message | null {
    // The sender was checked when the message was queued. Check it again, because this node may have learned its cluster id
    // since, and the message may belong to another cluster.
    return this.directory.mayReachCore(message) ? this.divergence.check(message) : null;
  }

  fingerprintAt(index: LogIndex): Fingerprint | undefined {
    return this.divergence.fingerprintAt(index);
  }

  withFingerprint(message: Exclude<Message, AppendEntries>): NodeMessage {
    return this.divergence.withFingerprint(message);
  }

  get needsWrite(): boolean {
    return this.rollbackDetector.needsWrite;
  }

  save(all: boolean): void {
    this.rollbackDetector.save(all);
  }
}

/** The leader counts as gone after this many election timeouts without contact, because it would have been replaced by then. */
const MAX_TIMEOUTS_WITHOUT_LEADER = 3;

function hasLeader({ raft, clock }: { readonly clock: Clock; readonly raft: RaftReader }): boolean {
  const contactAt = raft.contactAt();
  return (
    contactAt !== null && contactAt + MAX_TIMEOUTS_WITHOUT_LEADER * raft.electionTimeoutMs() > clock.now()
  );
}

function createDirectory(parts: MembershipParts, rollbackDetector: RollbackDetector): PeerDirectory {
  const { options, log, incarnations, diskQuota } = parts;
  // The cluster id is written together with the first applied entry, so it must exist if any entry was applied.
  if (log.applied > 0 && log.clusterId === null) throw damaged("meta", "key=clusterId", "the row is missing");
  const { id, peers, advertise, fallbackAddress, announcedAddress, host } = options;
  const directory = new PeerDirectory({
    id,
    storeId: log.storeId,
    peers,
    advertise,
    tlsOnly: options.tlsOnly,
    keepsFirstClusterVersion: options.keepsFirstClusterVersion,
    // The members of a hibernating cluster cannot move, and every row that they write is billed.
    contactStore: parts.lifecycle.losesMemory
      ? undefined
      : {
          contacts: parts.peerRecords.contacts,
          save: (isUrgent) => rollbackDetector.saveContacts(isUrgent),
        },
    fallbackAddress,
    announcedAddress,
    otherAddresses: options.otherAddresses,
    candidateClusterId: mintId(host),
    clusterId: log.clusterId,
    run: incarnations.run,
    stateMachineVersion: options.stateMachine.version ?? 1,
    knownClusterVersion: parts.kind.knownClusterVersion,
    histories: () => rollbackDetector.announcement(),
    isFull: () => diskQuota.isFull,
    start: options.start,
    hasLeader: () => hasLeader(parts),
    dialsMembers: () => parts.lifecycle.dialsMembers,
  });
  directory.setConfiguration(log.configurations.at(-1)?.configuration ?? null);
  // Load the peers' stored incarnation ids, which are still valid because Durable Objects keep them across restarts. A
  // forwarded command is addressed to the leader's incarnation, and may be sent before this node has heard from the leader.
  for (const member of parts.lifecycle.keepsIncarnation ? directory.known.memberIds() : []) {
    const storeId = directory.known.storeIdOf(member)!;
    directory.known.reports.set(member, { storeId, run: parts.peerRecords.stores.get(storeId)?.run });
  }
  const committed = parts.raft.committedConfiguration;
  if (committed) directory.setCommitted(committed);
  return directory;
}
