import { expect, it } from "vitest";
import { POLLING } from "../../support/until.ts";
import { ids, ORIGIN } from "../support/cluster.ts";
import { counter, Stage } from "../support/stage.ts";

/** The calls that test/shared/groups/silent-member.test.ts omits, because they need real sockets. */

it.each(ids)(
  "while %s is silent, both kinds of socket open on an evicted group and report a write",
  async (id) => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    await room.add(1);
    await stage.evict();
    stage.intercept = ({ from, to }, send) =>
      from === id || to === id ? new Promise(() => undefined) : send();
    const upgrade = new Request(`${ORIGIN}/g/room/v1/changes`, { headers: { upgrade: "websocket" } });
    const opened = await Promise.all([stage.groups.watch("room", "count"), stage.groups.fetch(upgrade)]);
    const [results, changes] = opened.map(({ webSocket }) => {
      const messages: string[] = [];
      webSocket!.addEventListener("message", ({ data }) => void messages.push(String(data)));
      webSocket!.accept();
      return messages;
    }) as [string[], string[]];
    expect(await room.add(41)).toBe(42);
    await expect.poll(() => results.at(-1), POLLING).toContain("42");
    await expect.poll(() => changes.length, POLLING).toBeGreaterThan(1);
    for (const { webSocket } of opened) webSocket!.close();
  },
);
