import { RaftLiteError } from "../../../shared/errors.ts";
import type { Account } from "../aws/account.ts";
import type { Bundle, BundleName, NodeRelease } from "../plan/model.ts";
import { withNode } from "../plan/node-release.ts";
import type { DeployStep } from "../plan/steps.ts";
import { bundleText } from "../plan/steps.ts";
import type { TaskDisplay } from "./progress.ts";
import type { Tools } from "./tools.ts";

/** The archives that one run of a command can upload: this version's bundle, and Node's tarballs. */
export class Archives {
  /** What `gather` has found, by SHA-256. */
  readonly gathered = new Map<string, Uint8Array>();
  readonly #account: Account;
  readonly #tools: Tools;
  readonly #progress: TaskDisplay;
  #built: Bundle | undefined;

  constructor(account: Account, tools: Tools, progress: TaskDisplay) {
    this.#account = account;
    this.#tools = tools;
    this.#progress = progress;
  }

  /** Names this version's bundle on `node`. Without a Node, it can be compared with a recorded bundle, but not deployed. */
  async local(node: NodeRelease | undefined): Promise<BundleName> {
    const { bytes, ...name } = await this.#bundle(node);
    return name;
  }

  /** Names this version's bundle on the latest Node, which is never older than `current`. */
  async latest(current?: NodeRelease): Promise<BundleName> {
    return this.local(
      await this.#progress.task("find the latest Node", () => this.#tools.nodeSite.latest(current)),
    );
  }

  /** Gets all that `steps` upload. Call it before the first change, so that a failure leaves the cluster as it is. */
  async gather(steps: readonly DeployStep[]): Promise<void> {
    for (const step of steps) {
      if (step.kind === "upload-bundle")
        this.gathered.set(step.bundle.sha256, await this.#bytesOf(step.bundle));
    }
    for (const step of steps) {
      if (step.kind !== "upload-node") continue;
      const { release, architecture } = step;
      if (this.gathered.has(release.sha256[architecture])) continue;
      const bytes = await this.#progress.task(`download Node ${release.version} for ${architecture}`, () =>
        this.#tools.nodeSite.download(release, architecture),
      );
      this.gathered.set(release.sha256[architecture], bytes);
    }
  }

  async #bytesOf(recorded: BundleName): Promise<Uint8Array> {
    const own = await this.#bundle(recorded.node);
    if (own.sha256 === recorded.sha256) return own.bytes;
    throw new RaftLiteError(
      "bundle-missing",
      `the cluster runs bundle ${bundleText(recorded)}, which is no longer in its bucket: ` +
        `run \`${this.#account.commandLine("update")}\` to deploy the local version, ${own.version}`,
    );
  }

  async #bundle(node: NodeRelease | undefined): Promise<Bundle> {
    this.#built ??= await this.#progress.task("build the bundle", () => this.#tools.loadBundle());
    return node ? withNode(this.#built, node, this.#account.names.bucket) : this.#built;
  }
}
