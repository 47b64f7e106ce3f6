import { createHash } from "node:crypto";
import { compareVersions, OLDEST_NODE } from "../../../ec2-node/node-version.ts";
import { usageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { fieldsOf, parseJson } from "../../../shared/util/json.ts";
import type { Architecture, NodeRelease } from "../plan/model.ts";
import { tarballName } from "../plan/node-release.ts";
import { failureReason } from "./fetch-failure.ts";

const OFFICIAL_SITE = "https://nodejs.org/dist";
const MAJOR = Number.parseInt(OLDEST_NODE, 10);
/** The timeout for a list. A tarball may take any time, because fetch ends a download that has stalled. */
const LIST_WITHIN_MS = 60_000;

/** Whether instances can run this version of Node. */
function isSuitable(version: string): boolean {
  return new RegExp(`^${MAJOR}\\.\\d+\\.\\d+$`).test(version) && compareVersions(version, OLDEST_NODE) >= 0;
}

/** Node's download site, or a mirror with its layout. The methods throw `node-download-failed`. */
export class NodeSite {
  readonly #mirror: string | undefined;
  readonly #send: typeof fetch;

  /** `mirror` is the value of NODEJS_ORG_MIRROR. It is checked only when it is used. */
  constructor(mirror: string | undefined, send: typeof fetch = fetch) {
    this.#mirror = mirror;
    this.#send = send;
  }

  /** Finds the latest release, without downloading it. Keeps `current` unless the site has a newer one: a mirror may lag. */
  async latest(current?: NodeRelease): Promise<NodeRelease> {
    // Some mirrors lack the folders named `latest-…`, or leave them outdated.
    const index = parseJson(await this.#list("index.json"));
    const version = (Array.isArray(index) ? index : [])
      .map((entry) => String(fieldsOf(entry).version).replace(/^v/, ""))
      .filter(isSuitable)
      .sort(compareVersions)
      .at(-1);
    if (version === undefined)
      throw failed(`${this.#url("index.json")} lists no Node ${MAJOR} from ${OLDEST_NODE} on`);
    if (current && isSuitable(current.version) && compareVersions(current.version, version) >= 0)
      return current;
    const path = `v${version}/SHASUMS256.txt`;
    const sums = [...(await this.#list(path)).matchAll(/^([0-9a-f]{64}) [ *](\S+)/gm)];
    const sha256Of = (architecture: Architecture): string => {
      const name = tarballName(version, architecture);
      const sha256 = sums.find(([, , file]) => file === name)?.[1];
      if (sha256 === undefined) throw failed(`${this.#url(path)} does not list ${name}`);
      return sha256;
    };
    return { version, sha256: { x64: sha256Of("x64"), arm64: sha256Of("arm64") } };
  }

  /** Downloads a tarball, and checks its SHA-256. */
  async download({ version, sha256 }: NodeRelease, architecture: Architecture): Promise<Uint8Array> {
    const path = `v${version}/${tarballName(version, architecture)}`;
    const bytes = await this.#get(path, null);
    if (createHash("sha256").update(bytes).digest("hex") === sha256[architecture]) return bytes;
    throw failed(`${this.#url(path)} does not have the checksum from its SHASUMS256.txt`);
  }

  async #list(path: string): Promise<string> {
    return new TextDecoder().decode(await this.#get(path, AbortSignal.timeout(LIST_WITHIN_MS)));
  }

  async #get(path: string, signal: AbortSignal | null): Promise<Uint8Array> {
    const url = this.#url(path);
    try {
      const response = await this.#send(url, { signal });
      if (response.ok) return await response.bytes();
      await response.body?.cancel();
      throw new Error(`HTTP ${response.status}`);
    } catch (error) {
      throw failed(`request to ${url} failed: ${failureReason(error, LIST_WITHIN_MS)}`, error);
    }
  }

  #url(path: string): string {
    const site = URL.parse(this.#mirror || OFFICIAL_SITE);
    if (site === null || !/^https?:$/.test(site.protocol) || site.href !== site.origin + site.pathname) {
      // The value is not shown, because it may hold a password.
      throw usageError(
        `NODEJS_ORG_MIRROR must be an http or https URL without credentials or a query (for example, ${OFFICIAL_SITE})`,
      );
    }
    return `${site.href.replace(/\/+$/, "")}/${path}`;
  }
}

function failed(why: string, cause?: unknown): RaftLiteError {
  return new RaftLiteError(
    "node-download-failed",
    `cannot download Node for the instances, so nothing was changed (${why}): try again, or set NODEJS_ORG_MIRROR to another site`,
    { cause },
  );
}
