import { env } from "cloudflare:workers";

/** A small sign-in. To use an identity provider instead, verify its token in `userOf`, and delete `signIn` and `issueToken`. */

const settings = env as {
  /** `name:password`, with commas between the users. A name has letters, digits and underscores. */
  PASSWORDS?: string;
  SIGNING_KEY?: string;
  ADMIN_TOKEN?: string;
  TOKEN_SECONDS?: string;
};

const SESSION_SECONDS = 24 * 60 * 60;
const DEFAULT_TOKEN_SECONDS = 300;

/** A session stays in a cookie that no script can read. With it the page fetches short-lived tokens for `connect`. */
type Purpose = "session" | "token";

/** Returns the name of the signed-in user, or undefined if the request's token is missing, forged or expired. */
export function userOf(request: Request): Promise<string | undefined> {
  return verify("token", bearerOf(request));
}

/** Whether the request carries the secret ADMIN_TOKEN. Always false if that secret is not set. */
export function isAdmin(request: Request): boolean {
  return !!settings.ADMIN_TOKEN && isSame(bearerOf(request), settings.ADMIN_TOKEN);
}

/** Answers the sign-in form: sets the session's cookie, and sends the browser back to the page. */
export async function signIn(request: Request): Promise<Response> {
  if (!settings.PASSWORDS || !settings.SIGNING_KEY)
    return new Response("Set the secrets PASSWORDS and SIGNING_KEY, as README.md shows.", { status: 503 });
  const form = await request.formData().catch(() => new FormData());
  const [name, password] = [String(form.get("name") ?? ""), String(form.get("password") ?? "")];
  const isKnown = settings.PASSWORDS.split(",").some((entry) => isSame(entry, `${name}:${password}`));
  if (!isKnown || !/^\w+$/.test(name)) return new Response("Wrong name or password.", { status: 401 });
  return backToPage(request, await sign("session", name, SESSION_SECONDS), SESSION_SECONDS);
}

export function signOut(request: Request): Response {
  return backToPage(request, "", 0);
}

/** Exchanges the session's cookie for a token. */
export async function issueToken({ headers }: Request): Promise<Response> {
  const [, session = ""] = /(?:^|; )session=([^;]*)/.exec(headers.get("cookie") ?? "") ?? [];
  const who = await verify("session", session);
  if (who === undefined) return Response.json({ detail: "sign in first" }, { status: 401 });
  const seconds = Number(settings.TOKEN_SECONDS ?? DEFAULT_TOKEN_SECONDS);
  return Response.json({ who, token: await sign("token", who, seconds), seconds });
}

function backToPage(request: Request, session: string, seconds: number): Response {
  const { protocol, search } = new URL(request.url);
  const secure = protocol === "https:" ? "; Secure" : "";
  const cookie = `session=${session}; Max-Age=${seconds}; Path=/; HttpOnly; SameSite=Strict${secure}`;
  return new Response(null, { status: 303, headers: { location: `/${search}`, "set-cookie": cookie } });
}

/** Returns `NAME.EXPIRY.SIGNATURE`. The signature covers the purpose, so that a token cannot serve as a session. */
async function sign(purpose: Purpose, who: string, seconds: number): Promise<string> {
  const claim = `${who}.${Date.now() + seconds * 1000}`;
  return `${claim}.${await signatureOf(`${purpose}.${claim}`)}`;
}

async function verify(purpose: Purpose, signed: string): Promise<string | undefined> {
  const [, who, expiry, signature = ""] = /^(\w+)\.(\d+)\.(\w+)$/.exec(signed) ?? [];
  if (!settings.SIGNING_KEY || who === undefined || Number(expiry) <= Date.now()) return undefined;
  return isSame(signature, await signatureOf(`${purpose}.${who}.${expiry}`)) ? who : undefined;
}

async function signatureOf(text: string): Promise<string> {
  const algorithm = { name: "HMAC", hash: "SHA-256" };
  const key = await crypto.subtle.importKey("raw", bytesOf(settings.SIGNING_KEY!), algorithm, false, [
    "sign",
  ]);
  const signature = new Uint8Array(await crypto.subtle.sign(algorithm, key, bytesOf(text)));
  return Array.from(signature, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function bearerOf({ headers }: Request): string {
  return /^Bearer (.*)$/.exec(headers.get("authorization") ?? "")?.[1] ?? "";
}

/** Compares secrets in a time that does not depend on their first difference. */
function isSame(one: string, other: string): boolean {
  const [left, right] = [bytesOf(one), bytesOf(other)];
  return left.length === right.length && crypto.subtle.timingSafeEqual(left, right);
}

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}
