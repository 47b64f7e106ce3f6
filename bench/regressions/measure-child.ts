import { answerCalls } from "../support/child.ts";
import { sum } from "../support/figures.ts";
import type { TakeCalls } from "../virtual/call-counter.ts";
import { countCalls } from "../virtual/call-counter.ts";
import type { Product } from "../virtual/product.ts";
import { loadProduct } from "../virtual/product.ts";
import { Meter } from "../virtual/storage.ts";
import { resetTime, run } from "../virtual/time.ts";
import { LINK_PROGRAMS } from "./link-programs.ts";
import { OBJECT_PROGRAMS } from "./object-programs.ts";
import { SATURATED_PROGRAMS } from "./saturated-programs.ts";
import { STORE_PROGRAMS } from "./store-programs.ts";
import type { Figures } from "./verdict.ts";

/** Runs the programs on one version of Raft Lite. */

const PROGRAMS = [...STORE_PROGRAMS, ...SATURATED_PROGRAMS, ...OBJECT_PROGRAMS, ...LINK_PROGRAMS];

let product: Product;
let takeCalls: TakeCalls = async () => [];

const functions = {
  /** Returns the programs' names. Counting calls turns V8's optimizer off, which makes the CPU time meaningless. */
  async load(root: string, countsCalls: boolean): Promise<string[]> {
    if (countsCalls) takeCalls = await countCalls(root);
    product = await loadProduct(root);
    const runnable = PROGRAMS.filter(
      (program) => product.channel !== null || !LINK_PROGRAMS.includes(program),
    );
    return runnable.map(({ name }) => name);
  },

  async measure(name: string): Promise<Figures> {
    resetTime();
    const prepared = await run(PROGRAMS.find((program) => program.name === name)!.prepare(product));
    Object.assign(prepared.meter, new Meter());
    await takeCalls();
    const before = process.cpuUsage();
    const waits = await run(prepared.run());
    const { user, system } = process.cpuUsage(before);
    const calls = sum((await takeCalls()).map(([, count]) => count));
    return { ...waits, ...prepared.meter, calls, cpuMs: (user + system) / 1000 };
  },
};

export type Measurer = typeof functions;

// Durable Objects print their log lines to the console.
console.log = () => undefined;
answerCalls(functions);
