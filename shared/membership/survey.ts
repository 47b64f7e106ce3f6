import type { RpcClient } from "../peers/rpc-client.ts";
import type { CoreRequests } from "../replica/core.ts";
import type { NodeReporter } from "../replica/observe/node-reporter.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { EventHandlers, Service, Services } from "../replica/services.ts";
import { NEVER } from "../replica/services.ts";
import type { Turns } from "../replica/turns.ts";
import type { AutoJoin, Surveyor } from "./auto-join.ts";
import type { Dialing } from "./discovery/dialing.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";
import type { Reconciler } from "./reconciler.ts";

interface SurveyParts {
  readonly core: CoreRequests;
  readonly dialing: Dialing;
  readonly directory: PeerDirectory;
  readonly options: ReplicaOptions;
  readonly reconciler: Reconciler;
  readonly reporter: NodeReporter;
  readonly rpc: RpcClient;
  readonly services: Services;
  readonly turns: Turns;
}

/**
 * Carries out auto-join's current decision: to bootstrap a cluster, to join one or to wait. It detaches itself once the node
 * has a cluster.
 */
export class Survey implements Service {
  dueAt: number = NEVER;
  /** The permission to bootstrap a cluster may have expired. The core must know that before it handles a vote. */
  readonly on: EventHandlers = { turnStart: (now) => this.#follow(now) };
  readonly #parts: SurveyParts;
  readonly #surveyor: Surveyor;

  constructor(parts: SurveyParts, createSurveyor: AutoJoin) {
    const { directory, options, reporter, rpc, turns } = parts;
    this.#parts = parts;
    this.#surveyor = createSurveyor({
      addresses: directory.known.list.summary.others.map(({ address }) => address),
      timeoutMs: 2 * rpc.rpcTimeoutMs,
      host: options.host,
      introduction: () => directory.introduction(),
      schedule: () => turns.schedule(),
      notify: (message) => reporter.report({ type: "notice", message }),
    });
  }

  #follow(now: number): void {
    const { core, dialing, directory, reconciler, services } = this.#parts;
    const plan = directory.known.configuration === null ? this.#surveyor.poll(now) : null;
    if (plan !== directory.bootstrap.plan) dialing.askSoon();
    directory.setPlan(plan);
    this.dueAt = plan === null ? NEVER : this.#surveyor.pollAt;
    if (plan !== null) core.stayAwake(now);
    else if (directory.clusterId !== null) services.detach(this);
    reconciler.reconcile(now);
  }
}
