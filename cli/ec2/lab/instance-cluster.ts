import { RaftLiteError } from "../../../shared/errors.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import { LabFindings } from "../../lab/cluster/findings.ts";
import { Observer } from "../../lab/cluster/observer.ts";
import type { LabInstance } from "../../lab/cluster/result.ts";
import { leaderOf } from "../../lab/evidence/convergence.ts";
import { messageText } from "../../lab/evidence/exchange.ts";
import { LabViolation } from "../../lab/evidence/rules.ts";
import type { Sample } from "../../lab/evidence/status.ts";
import { entryText, rolesText, seconds } from "../../lab/evidence/words.ts";
import { replyOrReason, requestJson } from "../../support/cluster/http-json.ts";
import type { Ec2Line } from "../plan/names.ts";
import type { LabPair } from "./keys.ts";
import { harmlessPairs, REQUEST_TIMEOUT_MS } from "./keys.ts";
import type { InstanceLogLine } from "./node-log.ts";
import { newLinesScript, pastElectionsScript, readLog } from "./node-log.ts";

/** How long the nodes may take to answer, to elect a leader, to commit or to catch up. */
const WAIT_MS = 30_000;
const RETRY_MS = 200;
/** Asks for few entries, because each command of another client may be a megabyte long. */
const STATUS_PATH = "/status?log=10";

/** What the lab does on the instances. Each call goes through Systems Manager, and takes seconds. */
export interface InstanceControl {
  /** Kills the node, and sets a timer on its instance that restarts it. */
  crash(id: string): Promise<void>;
  start(id: string): Promise<unknown>;
  /** Runs a script, and resolves with its output. */
  run(id: string, lines: readonly string[]): Promise<string>;
}

/** A committed write of the lab, as the leader has acknowledged it. */
export interface AcknowledgedWrite extends LabPair {
  readonly command: string;
  readonly leader: string;
  readonly term: number;
  readonly index: number;
}

/**
 * The steps of the lab on a cluster that has a past, and may have other clients. Such a cluster's logs need never be equal,
 * so a step waits only for the lab's own entries. It throws a LabViolation if the cluster does not get there.
 */
export class InstanceCluster {
  readonly observer = new Observer(WAIT_MS);
  readonly findings = new LabFindings();
  readonly ids: readonly string[];
  readonly commandLine: Ec2Line;
  /** How to get the files that the curl commands of the transcript read. */
  readonly curlNotes: string[] = [];
  readonly writes: AcknowledgedWrite[] = [];
  /** The nodes that the lab has crashed, and not yet started. */
  readonly down = new Set<string>();
  /** When the lab first read the logs, by the instances' clocks. */
  beganMs = 0;
  readonly #urls: ReadonlyMap<string, string>;
  readonly #control: InstanceControl;
  /** By node: when its log was last read, and the lines of that time which the next reading will repeat. */
  readonly #reads = new Map<
    string,
    { readonly epochMs: number; readonly lines: readonly InstanceLogLine[] }
  >();

  constructor(
    instances: readonly LabInstance[],
    control: InstanceControl,
    commandLine: Ec2Line,
    token: string | null,
  ) {
    this.commandLine = commandLine;
    this.ids = instances.map(({ node }) => node);
    this.#urls = new Map(instances.map(({ node, url }) => [node, url]));
    this.#control = control;
    this.observer.statusPath = STATUS_PATH;
    this.observer.token = token;
    if (instances.some(({ url }) => url.startsWith("https:"))) {
      this.observer.transcript.curl += " --cacert ca.pem";
      this.curlNotes.push(`The curl commands need the cluster's CA: ${commandLine("ca")} > ca.pem`);
    }
    if (token !== null) {
      this.observer.transcript.curl += ' -H "Authorization: Bearer $(cat token)"';
      this.curlNotes.push(`The curl commands need a token: ${commandLine("token")} > token`);
    }
  }

  /** Begins to poll the nodes. */
  open(): void {
    for (const id of this.ids) this.observer.watch(id, this.#urlOf(id));
  }

  close(): void {
    for (const id of this.ids) this.observer.forget(id);
  }

  #urlOf(id: string): string {
    return this.#urls.get(id)!;
  }

  /** Waits until the running nodes follow one leader. */
  async leader(): Promise<Sample> {
    let seen: readonly Sample[] = [];
    const leader = await this.observer.until((samples) => {
      seen = samples;
      return leaderOf(samples);
    });
    if (leader !== null) return leader;
    throw new LabViolation("elects-leader", `no leader within ${seconds(WAIT_MS)}: ${rolesText(seen)}`);
  }

  /** Puts the newest /status of each running node into the transcript. */
  showStatuses(): void {
    for (const id of this.ids.filter((one) => !this.down.has(one))) {
      const reply = this.observer.statusReplies.get(id)?.reply;
      if (reply !== undefined) this.observer.transcript.status(this.#urlOf(id), reply, STATUS_PATH);
    }
  }

  async crash(id: string): Promise<void> {
    this.observer.forget(id);
    this.observer.transcript.comment(
      `kill -9 on the instance of ${id}, equivalent to: ${this.commandLine(`stop ${id}`)}`,
    );
    // Count the node as down before the script is sent, because a script that reports an error may still have run.
    this.down.add(id);
    await this.#control.crash(id);
    this.observer.journal.change(id, { state: "Down" });
  }

  async start(id: string): Promise<void> {
    this.observer.transcript.comment(`restart ${id}, equivalent to: ${this.commandLine(`start ${id}`)}`);
    await this.#control.start(id);
    this.down.delete(id);
    this.observer.watch(id, this.#urlOf(id));
  }

  /** Whether a crashed node answers again, because its timer was faster than the lab. */
  async isBackEarly(id: string): Promise<boolean> {
    return typeof (await replyOrReason(`${this.#urlOf(id)}/status?log=0`, { timeoutMs: 2_000 })) !== "string";
  }

  /** Commits `SET key=value`, with a suffix if another client has taken the key since the lab chose it. */
  async write(wanted: LabPair): Promise<AcknowledgedWrite> {
    let pair: LabPair | undefined;
    const write = await this.#retry("no write was committed", async () => {
      const { id } = await this.leader();
      pair ??= (await harmlessPairs(this.#urlOf(id), [wanted], this.observer.token))[0]!;
      const command = `SET ${pair.key}=${pair.value}`;
      const { leader, term, index } = await this.#send(id, command);
      return { ...pair, command, leader: String(leader), term: Number(term), index: Number(index) };
    });
    this.writes.push(write);
    return write;
  }

  /** Sends `GET key` to a node. Resolves with the value, and with the commitIndex that the read saw. */
  async get(id: string, key: string): Promise<{ readonly value: unknown; readonly index: number }> {
    const { result, index } = await this.#retry(`${id} did not serve a read`, () =>
      this.#send(id, `GET ${key}`),
    );
    return { value: result, index: Number(index) };
  }

  async #retry<Result>(symptom: string, attempt: () => Promise<Result>): Promise<Result> {
    const deadline = this.observer.journal.now + WAIT_MS;
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof RaftLiteError) || error.code === "interrupted") throw error;
        if (this.observer.journal.now > deadline)
          throw new LabViolation("serves", `${symptom} within ${seconds(WAIT_MS)}: ${error.message}`);
      }
      await this.observer.watchFor(RETRY_MS);
    }
  }

  async #send(id: string, command: string): Promise<ReturnType<typeof fieldsOf>> {
    const [url, path, body] = [this.#urlOf(id), "/command", { cmd: command }];
    const record = this.observer.transcript.sending(url);
    const reply = await requestJson(url + path, {
      body,
      timeoutMs: REQUEST_TIMEOUT_MS,
      token: this.observer.token,
    });
    const text = messageText(`HTTP ${reply.status}`, reply.text ?? "");
    const outcome = reply.status === 200 ? "acknowledged" : "failed";
    record({ outcome, path, body: JSON.stringify(body), text });
    if (outcome === "failed")
      throw new RaftLiteError("command-failed", `${id} responded to ${command} with ${text}`);
    return fieldsOf(reply.body);
  }

  /**
   * Waits until every running node has committed all of the lab's writes. Resolves with whether each /status still shows
   * them: it has only the newest entries.
   */
  async catchUp(): Promise<boolean> {
    const { index } = this.writes.at(-1)!;
    let behind: Sample | undefined;
    const samples = await this.observer.until((all) => {
      behind = all.find(({ commitIndex }) => (commitIndex ?? -1) < index);
      return behind === undefined && all;
    });
    if (samples === null) {
      const { id, commitIndex } = behind!;
      const evidence = `${id} did not catch up: after ${seconds(WAIT_MS)} its commitIndex is ${commitIndex}, expected ${index}`;
      throw new LabViolation("catches-up", evidence, { node: id });
    }
    const shown = samples.flatMap((sample) => this.writes.map((write) => shows(sample, write)));
    for (const evidence of ["term", "log", "commitIndex"] as const) this.findings.evidence.add(evidence);
    return shown.every(Boolean);
  }

  /** Reads the nodes' command lines, and their lines about past elections. */
  async readPastElections(): Promise<InstanceLogLine[]> {
    const lines = await this.#read(pastElectionsScript);
    this.beganMs = Math.min(...[...this.#reads.values()].map(({ epochMs }) => epochMs));
    return lines;
  }

  /** Reads what the nodes have logged since the last reading. */
  readNewLines(): Promise<InstanceLogLine[]> {
    return this.#read((id) => newLinesScript(this.#reads.get(id)!.epochMs, this.writes));
  }

  async #read(scriptOf: (id: string) => string[]): Promise<InstanceLogLine[]> {
    const logs = this.ids.map(async (id) => {
      const before = this.#reads.get(id);
      const { epochMs, startLine, lines } = readLog(id, await this.#control.run(id, scriptOf(id)));
      if (startLine !== "") this.observer.transcript.startLines.set(id, startLine);
      this.#reads.set(id, { epochMs, lines });
      if (before === undefined) return lines;
      const isKnown = (line: InstanceLogLine) =>
        before.lines.some((old) => old.epochMs === line.epochMs && old.text === line.text);
      return lines.filter((line) => !isKnown(line));
    });
    return (await Promise.all(logs)).flat().sort((a, b) => a.epochMs - b.epochMs);
  }
}

/** Whether a status shows a write that it has committed. Throws if it shows another entry in its place. */
function shows({ id, log, logStart }: Sample, { command, term, index }: AcknowledgedWrite): boolean {
  if (index < logStart) return false;
  const entry = log?.[index - logStart];
  if (entry?.cmd === command && entry.term === term) return true;
  const found = entry === undefined ? "no entry" : entryText(entry);
  const evidence = `acknowledged write lost: ${command} was committed at index ${index}, where ${id} has ${found}`;
  throw new LabViolation("keeps-committed", evidence, { node: id });
}
