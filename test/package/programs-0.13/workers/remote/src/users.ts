/** Stands in for the tutorial's check of a signed token, which does not use Raft Lite. */
export async function userOf(request: Request): Promise<string | undefined> {
  return request.headers.get("authorization") === "Bearer TOKEN" ? "ann" : undefined;
}
