// src/index.ts
import { RaftLiteError } from "raft-lite";
import { shows } from "./shows.ts";

export class Show extends shows.Member {}

export default {
  async fetch(request: Request) {
    if (request.headers.get("upgrade") === "websocket") return await shows.watch("friday", "held");
    try {
      if (request.method === "POST") await shows.getByName("friday").hold(await request.text());
      return Response.json(await shows.getByName("friday").held());
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      return Response.json({ code: error.code }, { status: error.status });
    }
  },
};
