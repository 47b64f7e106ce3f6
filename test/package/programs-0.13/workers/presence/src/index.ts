import { env } from "cloudflare:workers";
import { rooms } from "./presence.ts";

export { Door, Room } from "./presence.ts";
export default {
  fetch: async (request: Request) =>
    request.headers.has("upgrade")
      ? env.DOORS.getByName("lobby").fetch(request)
      : Response.json(await rooms.getByName("lobby").present()),
};
