import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { Journal } from "../evidence/journal.ts";
import { openEdgeHarness } from "../harness/edge-harness.ts";
import type { HarnessEvents, LabHarness } from "../harness/harness.ts";
import { IDS } from "../harness/harness.ts";
import { tryPeerForms } from "../harness/peer-forms.ts";
import { openProcessHarness } from "../harness/process-harness.ts";
import type { NodePlace, PeerForm } from "../harness/template.ts";
import { formOf, PEER_FORMS, peerList, readTemplate } from "../harness/template.ts";
import { LabCluster } from "./cluster.ts";
import type { LabFindings } from "./findings.ts";
import { Observer } from "./observer.ts";

/**
 * Which program the nodes run: Raft Lite on Durable Objects (`edge`), Raft Lite as processes (`own`), or the `--cmd`
 * template. `commandOf` gets the cluster's number, and returns a node's command line.
 */
export type NodeSource =
  | { readonly type: "edge" }
  | { readonly type: "own"; readonly commandOf: (place: NodePlace, cluster: number) => string }
  | { readonly type: "template"; readonly template: string };

/** What the lab needs to run one node of the tested program alone. */
export interface SoloPlace {
  readonly commandOf: (place: NodePlace) => string;
  readonly scratch: string;
  readonly journal: Journal;
  readonly waitTimeoutMs: number;
  /** Fires when the lab is interrupted. */
  readonly signal: AbortSignal;
}

const EXAMPLE_PEERS = [
  { id: "B", address: "host:port" },
  { id: "C", address: "host:port" },
];

/** The clusters that a lab run creates one after another. Only the newest cluster is running. */
export class Clusters {
  readonly all: LabCluster[] = [];
  readonly journal = new Journal();
  readonly #source: NodeSource;
  readonly #findings: LabFindings;
  readonly #scratch: string;
  readonly #waitTimeoutMs: number;
  readonly #interruption = new AbortController();
  #form: PeerForm | undefined;
  #running: LabCluster | null = null;

  constructor(source: NodeSource, findings: LabFindings, scratch: string, waitTimeoutMs: number) {
    this.#source = source;
    this.#findings = findings;
    this.#scratch = scratch;
    this.#waitTimeoutMs = waitTimeoutMs;
    findings.mayTryPeerForms = source.type === "template" && formOf(source.template) !== null;
  }

  /** Ends the running cluster, and prepares one with new ports and empty directories. Its nodes are not started. */
  async fresh(): Promise<LabCluster> {
    await this.close();
    this.#interruption.signal.throwIfAborted();
    const waitTimeoutMs = this.all.at(-1)?.observer.waitTimeoutMs ?? this.#waitTimeoutMs;
    const observer = new Observer(waitTimeoutMs, this.journal, this.#source.type === "template");
    this.#running = new LabCluster(await this.#openHarness(observer), observer, this.#findings);
    this.all.push(this.#running);
    this.#interruption.signal.throwIfAborted();
    return this.#running;
  }

  /** Ends the running cluster, to make room for a single node. */
  async soloPlace(): Promise<SoloPlace> {
    await this.close();
    const source = this.#source;
    if (source.type !== "template") throw new Error("solo scenarios require --cmd");
    return {
      commandOf: readTemplate(source.template, this.#form),
      scratch: this.#scratch,
      journal: this.journal,
      waitTimeoutMs: this.all.at(-1)?.observer.waitTimeoutMs ?? this.#waitTimeoutMs,
      signal: this.#interruption.signal,
    };
  }

  #openHarness(events: HarnessEvents): Promise<LabHarness> {
    const source = this.#source;
    const number = this.all.length + 1;
    const scratch = join(this.#scratch, String(number));
    mkdirSync(scratch);
    if (source.type === "edge") return openEdgeHarness(scratch, events);
    const commandOf =
      source.type === "own"
        ? (place: NodePlace) => source.commandOf(place, number)
        : readTemplate(source.template, this.#form);
    const { avoidsClosedPorts } = this.#findings;
    return openProcessHarness(
      { commandOf, isOwn: source.type === "own", avoidsClosedPorts },
      scratch,
      events,
    );
  }

  /**
   * Searches, once per lab, for the peer list format that the program understands. Later clusters use that format. Returns
   * false if the nodes exited with the template's format, and no other format does better.
   */
  async findPeerForm(): Promise<boolean> {
    const source = this.#source;
    const given = source.type === "template" ? formOf(source.template) : null;
    if (source.type !== "template" || given === null) return false;
    const hasEnded = this.#running?.observer.hasExit === true;
    this.#findings.mayTryPeerForms = false;
    await this.close();
    this.journal.write(null, "tries other peer list formats");
    const forms = [...(hasEnded ? [] : [given]), ...PEER_FORMS.filter((form) => form !== given)];
    const limitMs = 2 * this.#waitTimeoutMs;
    const [best] = await tryPeerForms(
      source.template,
      forms,
      this.#scratch,
      limitMs,
      this.#interruption.signal,
    );
    const shown = (form: PeerForm) => `"${peerList(form, EXAMPLE_PEERS)}"`;
    const { notes } = this.#findings;
    if (best === undefined || best.peersDialled === 0) {
      notes.add(
        `No node contacted a peer with any peer list format. The lab tried ${PEER_FORMS.map(shown).join(", ")}.`,
      );
      if (best === undefined || best.hasEnded) return false;
    } else if (best.form !== given) {
      const before = hasEnded ? "the program exited" : "no RPC reached a peer";
      notes.add(`The lab passed the peers as ${shown(best.form)} because ${before} with ${shown(given)}.`);
    }
    this.#form = best.form;
    return true;
  }

  /** Interrupts the lab: its current or next operation throws `error`. */
  interrupt(error: Error): void {
    this.#interruption.abort(error);
    this.#running?.observer.fail(error);
  }

  async close(): Promise<void> {
    const cluster = this.#running;
    this.#running = null;
    if (cluster === null) return;
    for (const id of IDS) {
      cluster.observer.forget(id);
      this.journal.change(id, { state: "Down", isCutOff: false });
    }
    await cluster.harness.close();
  }
}
