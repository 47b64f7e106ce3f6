import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

async function enqueue(job: unknown): Promise<void> {
  const id = await client.increment("last-job");
  await client.putJson(`jobs/${String(id).padStart(16, "0")}`, job);
}

/** Runs the oldest job that no other worker has. Returns false if there is none. */
async function runNext(work: (job: unknown, signal: AbortSignal) => Promise<void>): Promise<boolean> {
  for await (const { key } of client.scan("jobs/")) {
    await using lock = await client.tryLock(`running/${key}`);
    // Read again, because another worker may have finished the job since the scan.
    const job = lock && (await client.get(key));
    if (!lock || !job) continue;
    await work(job.json(), lock.lost);
    await client.delete(key);
    return true;
  }
  return false;
}

await enqueue("mail ann");
await enqueue("mail bob");
while (await runNext(async (job) => console.log(job))); // mail ann, then mail bob
