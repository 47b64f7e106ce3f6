// src/index.ts
import { restoreKey, restoreMany, shows } from "./backed-up-shows.ts";

export class Show extends shows.Member {}

async function isAdmin(request: Request, token?: string) {
  const hash = (text: string) => crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  const given = await hash(request.headers.get("authorization") ?? "");
  return !!token && crypto.subtle.timingSafeEqual(given, await hash(`Bearer ${token}`));
}

export default {
  async fetch(request: Request, env: { ADMIN_TOKEN?: string }) {
    if (new URL(request.url).pathname !== "/restore") return new Response("Not found\n", { status: 404 });
    if (!(await isAdmin(request, env.ADMIN_TOKEN))) return new Response("Forbidden\n", { status: 403 });
    const form = new URLSearchParams(await request.text());
    const key = form.get("key");
    if (key)
      return await restoreKey(key).then(
        (result) => Response.json(result),
        (error) => new Response(`${error}\n`, { status: 500 }),
      );
    const before = form.get("before") ?? "";
    if (!form.has("name") || !before.endsWith("Z") || !(Date.parse(before) <= Date.now()))
      return new Response("Expected name=NAME&before=2027-01-04T09:00Z with a past time, or key=KEY\n", { status: 400 });
    const result = await restoreMany(form.getAll("name"), new Date(before));
    return Response.json(result, { status: result.failed.length > 0 ? 500 : 200 });
  },
};
