import { DurableObject, env } from "cloudflare:workers";
import { answerCounts, counted } from "./counted-objects.ts";

/** Durable Objects with known numbers of RPCs and rows, for testing the counters. */

const { RELAYS } = env as unknown as { RELAYS: DurableObjectNamespace<PlainRelay> };

class PlainRelay extends DurableObject {
  /** Makes `left` nested calls back and forth between two Durable Objects, by RPC and by fetch. Each is sent from a timer. */
  async pass(left: number): Promise<void> {
    if (left === 0) return;
    await new Promise((resolve) => setTimeout(resolve, 0));
    if (this.ctx.id.name === "A") await RELAYS.getByName("B").pass(left - 1);
    else await RELAYS.getByName("A").fetch(`http://object/${left - 1}`);
  }

  override async fetch(request: Request): Promise<Response> {
    await this.pass(Number(new URL(request.url).pathname.slice(1)));
    return new Response();
  }

  async passByAlarm(left: number): Promise<void> {
    this.ctx.storage.kv.put("left", left);
    await this.ctx.storage.setAlarm(Date.now());
  }

  override async alarm(): Promise<void> {
    const result = await this.pass(this.ctx.storage.kv.get<number>("left")!).then(() => "passed", String);
    console.log(`Alarm: ${result}`);
  }

  fill(rows: number): void {
    const { sql } = this.ctx.storage;
    sql.exec("CREATE TABLE numbers (n INTEGER PRIMARY KEY)");
    for (let n = 0; n < rows; n++) sql.exec("INSERT INTO numbers VALUES (?)", n);
  }

  /** Reads the table twice, with both cursors open at once, and one key. Writes one key. */
  scan(): void {
    const { sql, kv } = this.ctx.storage;
    const cursors = [sql.exec("SELECT n FROM numbers"), sql.exec("SELECT -n FROM numbers")];
    kv.put("rows", cursors.flatMap((cursor) => cursor.toArray()).length);
    kv.get("rows");
  }
}

export const Relay = counted("Relay", PlainRelay);

export default {
  /** `/METHOD/NUMBER` calls that method of A. */
  async fetch(request: Request): Promise<Response> {
    const counts = answerCounts(request);
    if (counts !== null) return counts;
    const [method, number] = new URL(request.url).pathname.slice(1).split("/");
    const done = RELAYS.getByName("A")[method as "pass"](Number(number));
    return new Response(await done.then(() => "done", String));
  },
};
