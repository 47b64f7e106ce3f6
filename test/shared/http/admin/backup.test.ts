import { afterEach, describe, expect, test, vi } from "vitest";
import { createHandler } from "../../../../shared/http/handler.ts";
import type { NodeApi } from "../../../../shared/node/api.ts";
import type { Backup, BackupOptions } from "../../../../shared/replica/requests.ts";
import type { Face } from "../support.ts";
import { EMPTY_STORE, FACES, fakeNode } from "../support.ts";

/** Creates a fake node whose backup has `parts` parts of 100 kB. Each part is filled with its own number. */
function nodeWith(
  parts: number,
): NodeApi & { readonly begun: BackupOptions[]; taken: number; ended: number } {
  const node = Object.assign(fakeNode(), { begun: [] as BackupOptions[], taken: 0, ended: 0 });
  const backup: Backup = {
    next: () => (node.taken === parts ? null : new Uint8Array(100_000).fill(++node.taken)),
    end: () => {
      node.ended = 1;
    },
  };
  return Object.assign(node, {
    backup: async (options: BackupOptions) => {
      node.begun.push(options);
      return backup;
    },
  });
}

describe.each(FACES)("GET /v1/backup over %s", (_name, open) => {
  let face: Face | undefined;
  afterEach(() => face?.close());

  test("a backup response contains all parts in order", { tags: "long" }, async () => {
    const node = nodeWith(50);
    face = await open(node);
    const { status, headers, bytes } = await face.call("GET", "/v1/backup?timeout=2s");
    expect([status, headers.get("content-type")]).toEqual([200, "application/octet-stream"]);
    expect(bytes.length).toBe(5_000_000);
    for (let part = 1; part <= 50; part++) expect(bytes[part * 100_000 - 1]).toBe(part);
    expect(node).toMatchObject({ ended: 1, begun: [{ timeoutMs: 2000, forward: true, stale: false }] });
    await face.call("GET", "/v1/backup?stale");
    expect(node.begun[1]).toMatchObject({ stale: true });
  });

  test("a backup requires the token, and is refused to other origins", async () => {
    const node = nodeWith(1);
    face = await open(node, undefined, { token: "a-token-for-clients" });
    expect((await face.call("GET", "/v1/backup")).status).toBe(401);
    const authorization = "Bearer a-token-for-clients";
    const foreign = { authorization, origin: "https://elsewhere.example" };
    expect((await face.call("GET", "/v1/backup", null, foreign)).status).toBe(403);
    expect(node.begun).toEqual([]);
    expect((await face.call("GET", "/v1/backup", null, { authorization })).status).toBe(200);
  });
});

test("other events run while a backup works without producing bytes", async () => {
  let steps = 0;
  const backup: Backup = {
    next: () => (++steps < 50 ? new Uint8Array(0) : steps === 50 ? Uint8Array.of(7) : null),
    end() {},
  };
  const node = Object.assign(fakeNode(), { backup: async () => backup });
  const response = await createHandler(node, EMPTY_STORE)(new Request("http://node.test/v1/backup"));
  const stepsAtTimer = new Promise((resolve) => setTimeout(() => resolve(steps), 0));
  expect(await response.bytes()).toEqual(Uint8Array.of(7));
  expect(await stepsAtTimer).toBeLessThan(50);
});

test("a backup is produced as the client reads it, and is aborted if the client reads nothing for 30 s", async () => {
  vi.useFakeTimers();
  try {
    const node = nodeWith(1000);
    const response = await createHandler(node, EMPTY_STORE)(new Request("http://node.test/v1/backup"));
    const reader = response.body!.getReader();
    for (let reads = 0; reads < 10; reads++) {
      const read = reader.read();
      await vi.advanceTimersByTimeAsync(25_000);
      expect((await read).value).toHaveLength(200_000);
    }
    expect(node.taken).toBeLessThanOrEqual(20);
    expect(node.ended).toBe(0);
    await vi.advanceTimersByTimeAsync(30_000);
    expect(node.ended).toBe(1);
    await expect(reader.read()).rejects.toMatchObject({ code: "client-too-slow" });
  } finally {
    vi.useRealTimers();
  }
});
