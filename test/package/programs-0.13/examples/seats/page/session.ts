interface Grant {
  readonly who: string;
  readonly token: string;
  /** How long the token is valid. */
  readonly seconds: number;
}

export interface Session {
  readonly who: string;
  /** Returns a token that has at least half of its life left. */
  token(): Promise<string>;
}

/** Returns the session of the signed-in user, or null if there is none. */
export async function openSession(): Promise<Session | null> {
  let renewAt = 0;
  let grant = await fetchGrant();
  if (grant === null) return null;
  const { who } = grant;

  async function fetchGrant(): Promise<Grant | null> {
    const askedAt = Date.now();
    const response = await fetch("/token", { method: "POST" });
    if (response.status === 401) return null;
    if (!response.ok) throw new Error(`no token: status ${response.status}`);
    const fresh = (await response.json()) as Grant;
    renewAt = askedAt + (fresh.seconds * 1000) / 2;
    return fresh;
  }

  async function token(): Promise<string> {
    if (Date.now() >= renewAt) grant = await fetchGrant();
    if (grant?.who === who) return grant.token;
    // The session has ended, or another tab has signed in as another user.
    location.reload();
    throw new Error("signed out");
  }

  return { who, token };
}
