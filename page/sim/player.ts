import type { SimMoment } from "./link.ts";
import { beginning, LONGEST_LINK, LONGEST_RUN_MS, linkable, readLink, writeLink } from "./link.ts";
import type { Packet } from "./network.ts";
import type { Chapter, UserAction } from "./simulation.ts";
import { Simulation } from "./simulation.ts";

/** Free play begins shortly before the first election timeout can run out. */
const FREE_START_MS = 400;

/** A simulation under the user's control: it plays, steps, goes back, and remembers the choices. */
export class Player {
  simulation!: Simulation;
  isPlaying = false;
  /** Milliseconds of the simulation in one of the clock. */
  speed = 0.1;
  /** Why a link or a choice was not taken as it is. */
  notice: string | null = null;
  /** The earliest moment that is shown, and the latest that was reached. */
  firstMs = 0;
  lastMs = 0;
  #moment!: SimMoment;
  #lastChapterMs: number | null = null;
  #chosenPacket: number | null = null;
  /** The part of a millisecond that has passed since `simulation.now`. */
  #fractionMs = 0;

  /** `link`: the part of the address after `#`. `seed`: for a link that names none, or cannot be read. */
  constructor(link: string, seed: number) {
    this.open(link, seed);
  }

  open(link: string, seed: number): void {
    const moment = readLink(link, seed);
    this.load(typeof moment === "string" ? beginning(null, seed) : moment);
    if (typeof moment === "string") this.notice = `${moment} This is a new simulation instead.`;
    else if (moment.state !== null && moment.state !== this.simulation.digest) {
      this.notice =
        "This link was made with another release of Raft Lite. What you see may differ from what its author saw.";
    }
  }

  /** Free play runs from its beginning by itself. A scenario waits at its first chapter, and a moment stands still. */
  load(moment: SimMoment): void {
    this.#moment = moment;
    const rehearsal = this.#begin();
    while (rehearsal.isScripted && rehearsal.nextMs < LONGEST_RUN_MS) rehearsal.runTo(rehearsal.nextMs);
    this.firstMs = rehearsal.chapters[0]?.atMs ?? FREE_START_MS;
    this.#lastChapterMs = rehearsal.chapters.at(-1)?.atMs ?? null;
    this.lastMs = moment.choices.at(-1)?.atMs ?? 0;
    this.notice = this.#chosenPacket = null;
    this.goTo(moment.atMs ?? 0);
    this.isPlaying = moment.atMs === null && moment.scenario === null;
  }

  #begin(choices: SimMoment["choices"] = []): Simulation {
    const { seed, nodes, scenario } = this.#moment;
    return new Simulation({ seed, nodes, script: scenario?.script }, choices);
  }

  get moment(): SimMoment {
    return { ...this.#moment, atMs: this.simulation.now, state: this.simulation.digest };
  }

  get scenario(): SimMoment["scenario"] {
    return this.#moment.scenario;
  }

  get link(): string {
    return writeLink(this.moment);
  }

  /** For drawing, between two milliseconds. */
  get drawnMs(): number {
    return this.simulation.now + this.#fractionMs;
  }

  /** The chapter that is being told. */
  get chapter(): Chapter | undefined {
    return this.simulation.isScripted ? this.simulation.chapters.at(-1) : undefined;
  }

  get isAtLastChapter(): boolean {
    return this.chapter?.atMs === this.#lastChapterMs;
  }

  get chosenPacket(): Packet | undefined {
    return this.simulation.network.packets.find(({ number }) => number === this.#chosenPacket);
  }

  choosePacket(number: number | null): void {
    this.pause();
    this.#chosenPacket = number;
  }

  pause(): void {
    this.isPlaying = false;
    this.#fractionMs = 0;
  }

  /** `clockMs` have passed in the user's time. */
  play(clockMs: number): void {
    const { simulation } = this;
    const chapters = simulation.chapters.length;
    const toMs = Math.min(LONGEST_RUN_MS, this.drawnMs + clockMs * this.speed);
    simulation.runTo(Math.floor(toMs), true);
    this.#fractionMs = toMs % 1;
    this.lastMs = Math.max(this.lastMs, simulation.now);
    if (simulation.chapters.length > chapters) this.pause();
    if (simulation.now < LONGEST_RUN_MS) return;
    this.pause();
    this.notice = "A simulation ends after ten minutes of its own time. Go back, or press Reset.";
  }

  /** To the next message that arrives, or the next timer. */
  step(): void {
    this.pause();
    if (this.simulation.nextMs > LONGEST_RUN_MS) return;
    this.simulation.runTo(this.simulation.nextMs);
    this.lastMs = Math.max(this.lastMs, this.simulation.now);
  }

  back(): void {
    const { eventTimes, now } = this.simulation;
    this.goTo(eventTimes.findLast((ms) => ms < now) ?? 0);
  }

  backToChapter(): void {
    const { chapters, now } = this.simulation;
    this.goTo(chapters.findLast(({ atMs }) => atMs < now)?.atMs ?? 0);
  }

  /** The choices after that time stay, and are made again when it comes. */
  goTo(ms: number): void {
    this.pause();
    this.simulation = this.#begin(this.#moment.choices);
    this.simulation.runTo(Math.max(this.firstMs, ms));
    this.lastMs = Math.max(this.lastMs, this.simulation.now);
  }

  /** It replaces all later choices. */
  choose(action: UserAction): void {
    const { now } = this.simulation;
    const choice = {
      ...action,
      ...(action.type === "send" && { command: linkable(action.command) }),
      atMs: now,
    };
    const choices = [...this.#moment.choices.filter(({ atMs }) => atMs <= now), choice];
    // The time and the state of a later moment may be longer.
    if (writeLink({ ...this.moment, choices }).length > LONGEST_LINK - 10) {
      this.notice = "The link cannot hold more choices. Go back, or press Reset.";
      return;
    }
    const { isPlaying } = this;
    this.#moment = { ...this.#moment, choices };
    this.lastMs = now;
    this.notice = null;
    this.goTo(now);
    this.isPlaying = isPlaying;
  }
}
