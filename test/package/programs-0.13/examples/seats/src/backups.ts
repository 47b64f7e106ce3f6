import { shows } from "./shows.ts";

/** Lists a show's backups, makes one, or restores one. The caller has checked the admin token. */
export async function serveBackups(request: Request, name: string, action: string): Promise<Response> {
  if (request.method !== "POST") return Response.json(await shows.backups(name));
  if (action === "/backups") return Response.json({ key: await shows.backUp(name) });
  const form = new URLSearchParams(await request.text());
  const key = form.get("key");
  return Response.json(
    await shows.restore(name, key === null ? { before: form.get("before") ?? "" } : { key }),
  );
}
