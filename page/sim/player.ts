import type { SimPosition } from "./link.ts";
import { beginning, linkable, MAX_LINK, MAX_RUN_MS, readLink, writeLink } from "./link.ts";
import type { Packet } from "./network.ts";
import { SCENARIOS } from "./scenarios.ts";
import type { Scene, UserAction } from "./simulation.ts";
import { Simulation } from "./simulation.ts";

/** Free play begins shortly before the first election timeout can run out. */
const FREE_START_MS = 400;

/** Lets the user play, single-step and rewind a simulation. Records the user's actions, so that they can be replayed. */
export class Player {
  simulation!: Simulation;
  isPlaying = false;
  /** Milliseconds of simulated time for each real millisecond. */
  speed = 0.1;
  /** A message for the user about a link or an action that could not be applied as given. */
  notice: string | null = null;
  /** The earliest simulated time that is shown, and the latest that was reached. */
  firstMs = 0;
  lastMs = 0;
  /** The number of scenes in the current scenario. */
  sceneCount = 0;
  /** True if the user has switched from a lesson's guided view to the manual controls of free play. */
  hasTakenOver = false;
  /** The node whose state is shown. */
  chosenNode: string | null = null;
  /** True while a lesson plays its first scenes by itself. */
  isOpening = false;
  #position!: SimPosition;
  #lastSceneMs = 0;
  #chosenPacket: number | null = null;
  /** The part of a millisecond that has passed since `simulation.now`. */
  #fractionMs = 0;

  /** `link` is the URL fragment after `#`. `seed` is used if the link has no seed or is invalid. */
  constructor(link: string, seed: number) {
    this.open(link, seed);
  }

  open(link: string, seed: number): void {
    const position = readLink(link, seed);
    this.load(typeof position === "string" ? beginning(SCENARIOS[0]!, seed) : position);
    if (typeof position === "string") this.notice = `${position} Showing the first lesson instead.`;
    else if (position.state !== null && position.state !== this.simulation.digest) {
      this.notice =
        "This link was created with another release of Raft Lite. What you see may differ from what its author saw.";
    }
  }

  /**
   * Loads a simulation. Free play and the first lesson start playing at once. Other lessons wait at their first scene, and a
   * link to a specific time opens paused.
   */
  load(position: SimPosition): void {
    this.#position = position;
    const rehearsal = this.#begin();
    while (rehearsal.isScripted && rehearsal.nextMs < MAX_RUN_MS) rehearsal.runTo(rehearsal.nextMs);
    this.firstMs = rehearsal.scenes[0]?.atMs ?? FREE_START_MS;
    this.sceneCount = rehearsal.scenes.length;
    this.#lastSceneMs = rehearsal.scenes.at(-1)?.atMs ?? 0;
    this.lastMs = position.choices.at(-1)?.atMs ?? 0;
    this.hasTakenOver = false;
    this.notice = this.#chosenPacket = this.chosenNode = null;
    this.goTo(position.atMs ?? 0);
    this.isOpening = position.atMs === null && position.scenario?.playsUpTo !== undefined;
    this.isPlaying = this.isOpening || (position.atMs === null && position.scenario === null);
  }

  #begin(choices: SimPosition["choices"] = []): Simulation {
    const { seed, nodes, scenario } = this.#position;
    return new Simulation(
      { seed, nodes, script: scenario?.script, hidesPreVotes: scenario?.hidesPreVotes },
      choices,
    );
  }

  get position(): SimPosition {
    return { ...this.#position, atMs: this.simulation.now, state: this.simulation.digest };
  }

  get scenario(): SimPosition["scenario"] {
    return this.#position.scenario;
  }

  get link(): string {
    return writeLink(this.position);
  }

  /** The simulated time for drawing, including fractions of a millisecond. */
  get drawnMs(): number {
    return this.simulation.now + this.#fractionMs;
  }

  /** The current scene of the lesson. */
  get scene(): Scene | undefined {
    return this.simulation.isScripted && !this.hasTakenOver ? this.simulation.scenes.at(-1) : undefined;
  }

  /** The position in the lesson, as `scene 2 of 6`. */
  get sceneLabel(): string {
    return `scene ${this.simulation.scenes.length} of ${this.sceneCount}`;
  }

  /** The latest time that the user can seek to. In a lesson, that includes the scenes that have not been played yet. */
  get endMs(): number {
    return Math.max(this.lastMs, this.scene ? this.#lastSceneMs : 0);
  }

  get isAtLastScene(): boolean {
    return this.scene !== undefined && this.simulation.scenes.length === this.sceneCount;
  }

  /** The elements that the scene mentions. Empty once time has advanced, because the scene's text is then out of date. */
  get marks(): ReadonlySet<string> {
    return new Set(this.scene?.atMs === this.simulation.now ? this.scene.marks : []);
  }

  /** The next lesson, or null after the last one, when free play follows. */
  get nextLesson(): SimPosition["scenario"] {
    return SCENARIOS[SCENARIOS.indexOf(this.scenario!) + 1] ?? null;
  }

  /**
   * Starts playing towards the next scene. If the simulation is already playing, skips to that scene. At the last scene,
   * loads the next lesson.
   */
  goOn(): void {
    if (this.isAtLastScene) this.load(beginning(this.nextLesson, this.#position.seed));
    else if (this.isPlaying) this.play(Number.POSITIVE_INFINITY);
    else this.isPlaying = true;
  }

  togglePlay(): void {
    if (this.isPlaying) this.pause();
    else this.isPlaying = true;
  }

  get chosenPacket(): Packet | undefined {
    return this.simulation.network.packets.find(({ number }) => number === this.#chosenPacket);
  }

  choosePacket(number: number | null): void {
    this.pause();
    this.#chosenPacket = number;
    this.chosenNode = null;
  }

  /** Selects the node whose state is shown. Choosing the selected node deselects it. */
  chooseNode(id: string | null): void {
    this.chosenNode = id === this.chosenNode ? null : id;
    this.#chosenPacket = null;
  }

  pause(): void {
    this.isPlaying = this.isOpening = false;
    this.#fractionMs = 0;
  }

  /** Advances the simulation for `clockMs` of real time. */
  play(clockMs: number): void {
    const { simulation } = this;
    const scenes = simulation.scenes.length;
    const toMs = Math.min(
      MAX_RUN_MS,
      this.drawnMs + clockMs * Math.min(1, this.speed * (this.scene?.pace ?? 1)),
    );
    simulation.runTo(Math.floor(toMs), true);
    this.#fractionMs = toMs % 1;
    this.lastMs = Math.max(this.lastMs, simulation.now);
    const playsOn = this.isOpening && simulation.scenes.length < this.scenario!.playsUpTo!;
    if (simulation.scenes.length > scenes && this.scene && !playsOn) this.pause();
    if (simulation.now < MAX_RUN_MS) return;
    this.pause();
    this.notice = "A simulation ends after ten minutes of simulated time. Go back or press Reset.";
  }

  /** Advances to the next message arrival or timer, but not beyond a lesson's last scene. */
  step(): void {
    this.pause();
    if (this.isAtLastScene || this.simulation.nextMs > MAX_RUN_MS) return;
    this.simulation.runTo(this.simulation.nextMs);
    this.lastMs = Math.max(this.lastMs, this.simulation.now);
  }

  back(): void {
    const { eventTimes, now } = this.simulation;
    this.goTo(eventTimes.findLast((ms) => ms < now) ?? 0);
  }

  backToScene(): void {
    const { scenes, now } = this.simulation;
    this.goTo(scenes.findLast(({ atMs }) => atMs < now)?.atMs ?? 0);
  }

  /**
   * Jumps to a simulated time. User actions that were recorded after that time are kept, and are replayed when their time
   * comes.
   */
  goTo(ms: number): void {
    this.pause();
    this.simulation = this.#begin(this.#position.choices);
    this.simulation.runTo(Math.max(this.firstMs, ms));
    this.lastMs = Math.max(this.lastMs, this.simulation.now);
  }

  /** Applies a user's action at the current simulated time, and discards the actions that were recorded for later times. */
  choose(action: UserAction): void {
    const { now } = this.simulation;
    const choice = {
      ...action,
      ...(action.type === "send" && { command: linkable(action.command) }),
      atMs: now,
    };
    const choices = [...this.#position.choices.filter(({ atMs }) => atMs <= now), choice];
    // Reject the action if the shareable URL would become too long. Keep 10 characters spare, because the URL also holds the
    // time and a state digest, which may get longer as the simulation plays on.
    if (writeLink({ ...this.position, choices }).length > MAX_LINK - 10) {
      this.notice = "The link cannot store any more actions. Go back or press Reset.";
      return;
    }
    const { isPlaying } = this;
    this.hasTakenOver ||= action.type === "take-over";
    this.#position = { ...this.#position, choices };
    this.lastMs = now;
    this.notice = null;
    this.goTo(now);
    this.isPlaying = isPlaying;
  }
}
