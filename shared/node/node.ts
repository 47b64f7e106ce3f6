import { RaftLiteError } from "../errors.ts";
import type { LogIndex, NodeId } from "../raft/types.ts";
import type {
  Backup,
  BackupOptions,
  CommandOutcome,
  ExchangeReply,
  Health,
  MemberStatus,
  Metric,
  MetricFamily,
  NodeApi,
  NodeStatus,
  ReadPoint,
  RequestOptions,
  SingleMessageType,
  StatusPicture,
  Subscribe,
  Undecided,
  WaitEnd,
  WaitOptions,
} from "./api.ts";
import { NO_CONTACT_MS } from "./defaults.ts";
import { NodeLoop } from "./node-loop.ts";
import type { NodeOptions } from "./node-options.ts";
import type { Observation, SeenEvents } from "./observe/observation.ts";
import { RefusalCounts } from "./observe/refusal-counts.ts";
import { problemReply } from "./peers/transport/problem-reply.ts";
import { answerSingle } from "./peers/transport/single-message.ts";
import type { ExchangeBody } from "./ports.ts";
import { unavailableError } from "./requests/refusals.ts";

/** One running node, for its host, its clients and its peers. What it does is in its loop (node-loop.ts). */
export class RaftNode implements NodeApi {
  readonly #refusals = new RefusalCounts();
  readonly #options: NodeOptions;
  #loop!: NodeLoop;
  /** While the node starts again from a snapshot: when that is done, and what it showed before. */
  #starting: { readonly done: Promise<void>; readonly picture: StatusPicture } | null = null;
  #isStopped = false;
  #isCutOff = false;

  private constructor(options: NodeOptions) {
    this.#options = options;
  }

  /** Opens the node's data and makes its start count. Throws what `LogStore.open` throws; nothing has been sent then. */
  static async open(options: NodeOptions): Promise<RaftNode> {
    const node = new RaftNode(options);
    node.#loop = await node.#open(options);
    return node;
  }

  #open(options: NodeOptions): Promise<NodeLoop> {
    return NodeLoop.open(options, (installSnapshot) => {
      const picture = this.#loop.status.status(0);
      this.#loop.halt();
      const done = this.#startAgain(installSnapshot).finally(() => {
        this.#starting = null;
      });
      this.#starting = { done, picture };
    });
  }

  /** Starts from a snapshot that the loop has read, as after a crash. Waiting clients have been told to ask again. */
  async #startAgain(installSnapshot: () => void): Promise<void> {
    const { storage, stateMachine, onFatal, host } = this.#options;
    const { whileOpening: others = () => new Promise<void>((resolve) => host.defer(resolve)) } =
      this.#options;
    // The process has other work by now: to verify a million keys in one go would hold it for two seconds.
    const whileOpening = async () => {
      await others();
      // The host may use the storage for something else then.
      if (this.#isStopped) throw unavailableError("stopping", this.id, "none");
    };
    try {
      stateMachine.close?.();
      storage.transactionSync(installSnapshot);
      const loop = await this.#open({ ...this.#options, quiet: false, whileOpening });
      if (this.#isStopped) return;
      this.#loop = loop;
      const { reporter, log } = loop.context;
      reporter.report({ type: "snapshot-taken", index: log.lastIndex });
      loop.start();
    } catch (error) {
      if (!this.#isStopped) onFatal(error);
    }
  }

  get id(): NodeId {
    return this.#loop.context.id;
  }

  /** The cluster is needed: a quiet node takes part again. Clients' requests wake it by themselves. */
  wake(): void {
    this.#loop.context.wake();
  }

  /** Begins to take part. */
  start(): void {
    this.#loop.start();
  }

  /**
   * The node has nothing to do and no deadline: it, and its cluster as far as it knows, are quiet until a request comes. A
   * host may take its memory away then, without leaving anything behind that would bring it back.
   */
  get isQuiet(): boolean {
    return this.#loop.isQuiet;
  }

  /** The cluster that the node's peers are in is complete without it: it serves no client and takes no part. */
  get isOutside(): boolean {
    return this.#loop.isOutside;
  }

  /** Resolves when the node knows its cluster, or has asked all of its peers for one. */
  get hasLookedAround(): Promise<void> {
    return this.#loop.hasLookedAround;
  }

  /** The data directory's own name. */
  get storeId(): string {
    return this.#loop.context.log.storeId;
  }

  // ---- for clients ----

  get firstIndex(): LogIndex {
    return this.#loop.context.log.firstIndex;
  }

  execute(schema: number, bytes: Uint8Array, options: RequestOptions): Promise<CommandOutcome> {
    return this.#loop.clients.execute(schema, bytes, options);
  }

  read(options: RequestOptions): Promise<ReadPoint> {
    return this.#loop.clients.read(options);
  }

  renew(timer: string, options: RequestOptions): Promise<void> {
    return this.#loop.clients.renew(timer, options);
  }

  timeLeftMs(timer: string): number | null {
    return this.#loop.clients.timers.timeLeftMs(timer);
  }

  leaderContactMs(): number | null {
    const { raft, clock, catchUp } = this.#loop.context;
    if (raft.leader === null) return null;
    const heardAt = raft.role === "Leader" ? null : raft.contactAt();
    if (heardAt === null) return 0;
    return Math.min(NO_CONTACT_MS, Math.round(Math.max(0, clock.now() - heardAt, catchUp.behindMs)));
  }

  wait(subscribe: Subscribe, options: WaitOptions): Promise<WaitEnd> {
    return this.#loop.clients.wait(subscribe, options);
  }

  undecided(): Undecided | null {
    if (this.#starting !== null) throw unavailableError("stopping", this.id, "none");
    return this.#loop.clients.undecided();
  }

  async backup({ stale, ...options }: BackupOptions): Promise<Backup> {
    if (stale) {
      this.#loop.clients.requireData();
      return this.#loop.backups.open(true);
    }
    await this.read(options);
    return await this.#loop.backups.begin();
  }

  picture(logLimit: number): StatusPicture {
    if (this.#starting !== null) return this.#starting.picture;
    return this.#loop.status.status(logLimit);
  }

  status(logLimit: number): NodeStatus {
    const picture = this.picture(logLimit);
    return { ...picture, log: [...picture.log] };
  }

  members(remove: NodeId | null, timeoutMs: number): Promise<readonly MemberStatus[]> {
    const { isOpen } = this.#loop.context;
    if (!isOpen) return Promise.reject(unavailableError("stopping", this.id, "none"));
    return this.#loop.clients.members.ask(remove, timeoutMs);
  }

  observe(seen: SeenEvents): Observation {
    return { ...this.#loop.status.observe(seen), isCutOff: this.#isCutOff };
  }

  health(): Health {
    if (this.#starting !== null) return { healthy: false, reason: "it is starting from a snapshot" };
    const { state } = this.#loop.context;
    if (state === "failed" || state === "stopped")
      return { healthy: false, reason: `this node has ${state}` };
    return this.#loop.status.health();
  }

  metrics(): readonly Metric[] {
    return this.#loop.status.metrics();
  }

  metricFamilies(): readonly MetricFamily[] {
    return [...this.#loop.status.metricFamilies(), this.#refusals.family()];
  }

  countRefusal(code: string): void {
    this.#refusals.add(code);
  }

  /** Id of the leader that this node knows, in a quiet cluster of the last one; null when it knows none. */
  get leader(): NodeId | null {
    return this.#loop.context.view.leader;
  }

  addresses(): { readonly leader: string | null; readonly peers: readonly string[] } {
    // A quiet node that lost its memory would go on saying that there is no leader.
    if (this.leader === null) this.wake();
    return this.#loop.status.addresses();
  }

  memberUrls(): readonly string[] {
    return this.#loop.status.memberUrls();
  }

  // ---- for peers and the host ----

  /** Makes a partition, or ends it: the node takes in no message. With a `cuttable` transport it sends none either. */
  cutOff(isCutOff: boolean): void {
    if (isCutOff !== this.#isCutOff) this.#loop.context.reporter.report({ type: "links", isCutOff });
    this.#isCutOff = isCutOff;
  }

  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  exchange(body: ExchangeBody, from?: string): Promise<ExchangeReply> {
    if (this.#isCutOff) return Promise.resolve(cutOff());
    if (!this.#loop.context.isRunning) return Promise.resolve(notRunning());
    return this.#loop.peers.exchanges.receive(body, from);
  }

  single(type: SingleMessageType, body: string): Promise<ExchangeReply> {
    if (this.#isCutOff) return Promise.resolve(cutOff());
    if (!this.#loop.context.isRunning) return Promise.resolve(notRunning());
    const { directory, history, exchanges } = this.#loop.peers;
    const { problem } = history;
    if (problem !== null)
      return Promise.resolve(problemReply(new RaftLiteError("older-copy", problem, { status: 403 })));
    return answerSingle(type, body, {
      introduction: directory.introduction(),
      directory,
      term: () => this.#loop.context.view.term,
      converse: (message, answer) => exchanges.converseApart(message, answer),
    });
  }

  /** The connection with `peer` closed and its port refused a new one. */
  peerLost(peer: NodeId): void {
    if (this.leader === peer && !this.#isCutOff) this.#loop.context.enqueue({ type: "peer-lost", peer });
  }

  /** Hands leadership over, answers what can be answered, writes what was applied, and ends. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    // The host closes the storage next.
    if (this.#starting !== null) await this.#starting.done;
    await this.#loop.stop();
  }

  /**
   * Ends at once, as by a crash: the peers are not told, nothing more is written. Clients that wait are refused, with
   * what is certain of their commands.
   */
  halt(): void {
    this.#isStopped = true;
    this.#loop.halt();
  }
}

function notRunning(): ExchangeReply {
  return problemReply(new RaftLiteError("stopping", "this node is not running", { status: 503 }));
}

function cutOff(): ExchangeReply {
  return problemReply(new RaftLiteError("cut-off", "this node is cut off", { status: 503 }));
}
