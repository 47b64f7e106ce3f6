import type { ExchangeRequest } from "../../peers/wire/exchange.ts";
import { findNode, hasNode } from "../../raft/configuration.ts";
import type { Learner, NodeId, StepResult } from "../../raft/types.ts";
import type { CoreRequests } from "../../replica/core.ts";
import type { Clock } from "../../replica/ports.ts";
import { joinRefusal, joinRefused } from "../admission/join-checks.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import type { AddressParts, MemberAddress } from "./member-addresses.ts";
import { candidatesOf, correctionsFor } from "./member-addresses.ts";

interface ApplicantsParts extends AddressParts {
  readonly clock: Clock;
  readonly core: CoreRequests;
  /** See `Upkeep.resume`. */
  readonly resumeUpkeep: () => void;
}

/** A node that has not answered at any of its addresses for this long is refused. A DNS lookup may take a while. */
const UNREACHED_MS = 10_000;
/**
 * How long a joining node's address counts as verified. The node repeats its request once a second. The expiry keeps the
 * leader from removing a member in favour of a node that is gone.
 */
const CONFIRMED_MS = 3000;
const MAX_APPLICANTS = 32;

/** One incarnation of a node that asks to join. It is probed again at each request, whatever the last result was. */
interface Applicant {
  readonly request: ExchangeRequest;
  readonly since: number;
  isProbing: boolean;
  /** Null until the node has responded to a probe. */
  confirmed: Confirmation | null;
  /** The response to the node's next request. */
  refusal: PeerRefusal | null;
}

/** The configuration changes to make for a joining node. */
interface Confirmation {
  readonly learner: Learner;
  readonly corrections: readonly MemberAddress[];
  readonly until: number;
}

/** At a leader: the nodes that ask to join. Each is added after it has answered at the address that will be stored. */
export class Applicants {
  readonly #parts: ApplicantsParts;
  readonly #byStoreId = new Map<string, Applicant>();

  constructor(parts: ApplicantsParts) {
    this.#parts = parts;
  }

  /**
   * Probes the joining node at its possible addresses. Returns the rejection that earlier probes have led to, or null. `from`
   * is the sender's IP address.
   */
  dialBack(request: ExchangeRequest, from: string | undefined): PeerRefusal | null {
    const { directory, turns } = this.#parts;
    const candidates = candidatesOf(directory, request, from);
    if (candidates.length === 0)
      return joinRefused(request.id, "it did not advertise an address; start it with --advertise URL");
    const applicant = this.#applicantFor(request);
    if (!applicant.isProbing) this.#probe(applicant, candidates).catch((error) => turns.fail(error));
    return applicant.refusal;
  }

  #applicantFor(request: ExchangeRequest): Applicant {
    const known = this.#byStoreId.get(request.storeId);
    if (known !== undefined && isSameApplication(known.request, request)) return known;
    const since = this.#parts.clock.now();
    const applicant: Applicant = { request, since, isProbing: false, confirmed: null, refusal: null };
    this.#byStoreId.set(request.storeId, applicant);
    const [oldest] = this.#byStoreId.keys();
    if (this.#byStoreId.size > MAX_APPLICANTS) this.#byStoreId.delete(oldest!);
    return applicant;
  }

  async #probe(applicant: Applicant, candidates: readonly string[]): Promise<void> {
    const { clock, id: leader, rpc } = this.#parts;
    const { id, storeId, to } = applicant.request;
    const problems: string[] = [];
    applicant.isProbing = true;
    for (const address of candidates) {
      const problem = await rpc.probe(address, storeId);
      if (problem === null) {
        this.#confirm(applicant, address, await correctionsFor(to, this.#parts));
        return;
      }
      problems.push(`${address} ${problem}`);
    }
    applicant.isProbing = false;
    if (clock.now() < applicant.since + UNREACHED_MS) return;
    const advice = "start it with --advertise URL, using a URL that reaches its --port";
    applicant.refusal = joinRefused(
      id,
      `leader ${leader} cannot reach it: ${problems.join(", ")}; ${advice}`,
    );
  }

  #confirm(applicant: Applicant, address: string, corrections: readonly MemberAddress[]): void {
    const { clock, resumeUpkeep, turns } = this.#parts;
    const { id, storeId, joins: { replaces, stays } = {} } = applicant.request;
    const learner = {
      id,
      storeId,
      address,
      ...(replaces && replaces !== id && { replaces }),
      ...(stays && { stays }),
    };
    applicant.confirmed = { learner, corrections, until: clock.now() + CONFIRMED_MS };
    applicant.refusal = null;
    applicant.isProbing = false;
    resumeUpkeep();
    turns.schedule();
  }

  /** Whether `advance` has a join to work on. */
  isAnyConfirmed(now: number): boolean {
    return this.#byStoreId.values().some((applicant) => confirmationOf(applicant, now) !== null);
  }

  /** Requests the next configuration change for each node whose address is verified. */
  advance(now: number): void {
    for (const [storeId, applicant] of this.#byStoreId) {
      const confirmation = confirmationOf(applicant, now);
      if (hasNode(this.#parts.raft.configuration!, applicant.request)) this.#byStoreId.delete(storeId);
      else if (confirmation !== null) this.#requestChange(applicant, confirmation, now);
    }
  }

  #requestChange(applicant: Applicant, { learner, corrections }: Confirmation, now: number): void {
    const { core, raft } = this.#parts;
    const configuration = raft.configuration!;
    if (joinRefusal(configuration, applicant.request) !== null) return;
    const { id, joins } = applicant.request;
    if (findNode(configuration, id) !== undefined) {
      if (joins?.replaces === id) applicant.refusal = removalRefusal(id, core.removeMember(id, now));
      return;
    }
    // Correct the stored addresses first, one change at a time, because the new node will depend on them.
    const correction = corrections.find(
      (one) => (findNode(configuration, one.id) ?? one).address !== one.address,
    );
    if (correction !== undefined) core.setAddress(correction, now);
    else core.addLearner(learner, now);
  }
}

function confirmationOf({ confirmed }: Applicant, now: number): Confirmation | null {
  return confirmed !== null && now <= confirmed.until ? confirmed : null;
}

/**
 * Whether two join requests have the same incarnation and options. A Durable Object keeps its incarnation across a
 * deployment, which may change its options.
 */
function isSameApplication(known: ExchangeRequest, { run, joins }: ExchangeRequest): boolean {
  return (
    known.run === run && known.joins?.replaces === joins?.replaces && known.joins?.stays === joins?.stays
  );
}

function removalRefusal(id: NodeId, result: StepResult): PeerRefusal | null {
  if (result.accepted) return null;
  const first = `the existing member ${id} must be removed first, but`;
  if (result.reason === "last-voter")
    return joinRefused(id, `${first} it is the last voter; give the new node a different ID`);
  if (result.reason !== "no-majority") return null;
  return joinRefused(id, `${first} the other reachable voters are not a majority; start one of them first`);
}
