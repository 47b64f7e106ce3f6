import type { LogEntry, StateMachine } from "raft-lite";
import { RaftLiteError } from "raft-lite";
import { refusal } from "raft-lite/node";
import { startNode } from "raft-lite/node-host";
import { Orders, placeOrder } from "../examples/orders.ts";
import { counter as converted, released } from "./converted-counter.ts";
import { counter } from "./counter.ts";
import { Total } from "./total.ts";

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** A state machine with the optional members that the guide lists. */
class Words implements StateMachine {
  readonly volatile = true;
  readonly version = 2;
  words: string[] = [];
  open() {}
  flush() {}
  close() {}
  apply({ data }: LogEntry) {
    const word = decoder.decode(data.bytes);
    if (this.words.includes(word)) return refusal(new RaftLiteError("known", "known", { status: 409 }));
    return { value: this.words.push(word) };
  }
  describe = (_schema: number, bytes: Uint8Array) => decoder.decode(bytes);
  acceptText = (text: string) => encoder.encode(text);
  deletes = (_schema: number, _bytes: Uint8Array) => false;
  since = (_schema: number, bytes: Uint8Array) => (bytes.length > 3 ? 2 : 1);
  snapshot = () => this.words.map((word) => encoder.encode(word));
  restore(parts: Iterable<Uint8Array>) {
    this.words = Array.from(parts, (part) => decoder.decode(part));
  }
}

const timings = { heartbeatMs: 20, electionTimeoutMinMs: 100, electionTimeoutMaxMs: 150 };
const start = <Machine extends StateMachine>(dataDir: string, stateMachine: Machine) =>
  startNode({ id: "A", port: 0, dataDir, stateMachine, timings });

for (const word of ["one", "three"]) {
  await using inMemory = await start("counter", counter.create());
  console.log((await inMemory.execute(counter.commands.addRounded(0.9))).result);

  await using total = await start("total", new Total());
  await total.execute({ schema: 7, bytes: Uint8Array.of(5) });
  console.log(await total.read(({ value }) => value));

  await using orders = await start("orders", new Orders());
  await orders.execute(placeOrder({ customer: "ada", price: 3 }));
  console.log(await orders.read((machine) => machine.spentBy("ada")));

  await using words = await start("words", new Words());
  await words.execute(word);
  console.log(await words.execute("one").catch(({ code }) => code));
  console.log(await words.readStale((machine) => machine.words.join()));
}

{
  await using node = await start("converted", released.create());
  await node.execute(released.commands.add(0.5));
}
await using node = await start("converted", converted.create());
console.log((await node.execute(converted.commands.add(0.9))).result);
