import { readAll } from "../../ec2-node/http/read-all.ts";
import { sendRequest } from "../../ec2-node/tls/send-request.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { unreachable } from "../support/cluster/http-json.ts";
import { trustedCa } from "../support/cluster/trusted-ca.ts";

/** The idle timeout of the download. It is long, because the node may first have to find its leader. */
const SILENCE_MS = 60_000;

/** Streams the backup of the node at `url`. Throws errors with one-line messages. */
export async function* fetchBackup(url: string, token: string | null): AsyncGenerator<Uint8Array, void> {
  const headers = token === null ? {} : { authorization: `Bearer ${token}` };
  const options = { agent: false, ca: trustedCa(), timeout: SILENCE_MS, headers };
  try {
    const response = await sendRequest(`${url}/v1/backup`, options);
    if (response.statusCode !== 200) throw refused(url, response.statusCode ?? 0, await readAll(response));
    yield* response as AsyncIterable<Buffer>;
  } catch (error) {
    throw error instanceof RaftLiteError ? error : unreachable(url, error, SILENCE_MS);
  }
}

function refused(url: string, status: number, body: Uint8Array): RaftLiteError {
  const { code, detail } = fieldsOf(parseJson(body));
  if (typeof code !== "string" || typeof detail !== "string")
    return new RaftLiteError("no-backup", `cannot get a backup from ${url}: HTTP ${status}`);
  const hasNoMajority = code === "no-leader" || code === "timeout";
  const hint = hasNoMajority ? ". If there is no quorum, stop a node and back up its --data-dir" : "";
  return new RaftLiteError(code, `${detail}${hint}`);
}
