// jobs.ts
import { defineObject } from "raft-lite";
import { startNode } from "raft-lite/node-host";

const jobs = defineObject({
  initial: () => ({ waiting: new Map<string, { url: string; at: number }>() }),
  commands: {
    add: (state, job: { url: string; at: number }) => void state.waiting.set(crypto.randomUUID(), job),
    finish: (state, id: string) => state.waiting.delete(id),
    postpone(state, id: string) {
      const job = state.waiting.get(id);
      if (job) job.at = Date.now() + 2000;
    },
  },
  reads: { due: (state) => [...state.waiting].filter(([, job]) => job.at <= Date.now()) },
  alarmAt: (state) => Math.min(...[...state.waiting.values()].map((job) => job.at)), // Infinity: no alarm
});

const node = await startNode({
  id: "A",
  dataDir: "data/jobs",
  stateMachine: jobs.create(),
  async alarm(node) {
    for (const [id, { url }] of await node.read(jobs.reads.due())) {
      const request = { method: "POST", headers: { "idempotency-key": id }, signal: AbortSignal.timeout(10_000) };
      const response = await fetch(url, request).catch(() => undefined);
      if (response?.ok) await node.execute(jobs.commands.finish(id));
      else await node.execute(jobs.commands.postpone(id));
    }
  },
});
await node.execute(jobs.commands.add({ url: "http://127.0.0.1:3000/remind", at: Date.now() + 1000 }));
