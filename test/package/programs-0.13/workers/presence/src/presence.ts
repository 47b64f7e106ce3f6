// src/presence.ts
import { DurableObject, env } from "cloudflare:workers";
import { defineObject } from "raft-lite";
import { createRaftGroups } from "raft-lite/worker";

const room = defineObject({
  initial: () => ({ present: [] as string[] }),
  commands: { setPresent: (state, names: string[]) => void (state.present = names) },
  reads: { present: (state) => state.present },
});

export const rooms = createRaftGroups(DurableObject, { env, binding: "ROOMS", machine: room });
export class Room extends rooms.Member {}

export class Door extends DurableObject {
  override async fetch(request: Request) {
    const { 0: client, 1: server } = new WebSocketPair();
    this.ctx.acceptWebSocket(server, [new URL(request.url).searchParams.get("who") ?? "guest"]);
    await this.ctx.storage.setAlarm(Date.now());
    return new Response(null, { status: 101, webSocket: client });
  }

  override async webSocketClose() {
    await this.ctx.storage.setAlarm(Date.now());
  }

  // Alarms run one at a time, so an older list does not follow a newer one.
  override async alarm() {
    const open = this.ctx.getWebSockets().filter(({ readyState }) => readyState === WebSocket.OPEN);
    // Look again in a minute, because a deployment drops the sockets without calling webSocketClose.
    if (open.length > 0) await this.ctx.storage.setAlarm(Date.now() + 60_000);
    await rooms.getByName(this.ctx.id.name!).setPresent(open.flatMap((socket) => this.ctx.getTags(socket)).sort());
  }
}
