import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Architecture, Bundle } from "../../../../cli/ec2/plan/model.ts";
import { bundleKey } from "../../../../cli/ec2/plan/names.ts";
import { tarballKey, withNode } from "../../../../cli/ec2/plan/node-release.ts";
import type { BundleSource } from "../../../../cli/ec2/plan/user-data.ts";
import { nodeTarball } from "../../../cli/ec2/support/node-tarball.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { CHECKOUT } from "../../../support/process/sandbox.ts";

/** What a checkout needs to run a node. */
const PARTS = [
  "bin",
  "cli",
  "ec2-node",
  "shared",
  "package.json",
  "node_modules/commander",
  "node_modules/itty-router",
  "node_modules/leven",
  "node_modules/srvx",
];

/** The AWS resources that an instance uses, stored as files that the hosts' fake tools read. */
export class Cloud {
  readonly directory: string;
  readonly #bucket: string;

  constructor(sandbox: Sandbox, bucket: string) {
    this.directory = sandbox.folder("cloud");
    this.#bucket = bucket;
    for (const tool of ["aws", "dnf"]) cpSync(join(import.meta.dirname, tool), join(this.directory, tool));
  }

  /** Copies the checkout to where the hosts see it as /srv/cloud/checkout. */
  addCheckout(): void {
    for (const part of PARTS)
      cpSync(join(CHECKOUT, part), join(this.directory, "checkout", part), { recursive: true });
  }

  /** Uploads a bundle. Pass `sha256` to store it under a checksum that does not match its bytes. */
  upload(bytes: Uint8Array, sha256: string = createHash("sha256").update(bytes).digest("hex")): BundleSource {
    this.putObject(this.#bucket, bundleKey(sha256), bytes);
    return { bucket: this.#bucket, sha256 };
  }

  /** Uploads this Node, and a bundle that names it. The file of the other architecture does not exist. */
  uploadWithNode(bundle: Bundle): BundleSource {
    const tarball = nodeTarball();
    const own = process.arch as Architecture;
    const none = "0".repeat(64);
    const sha256 = { x64: none, arm64: none, [own]: createHash("sha256").update(tarball).digest("hex") };
    const node = { version: process.versions.node, sha256 };
    this.putObject(this.#bucket, tarballKey(node, own), tarball);
    return this.upload(withNode(bundle, node, this.#bucket).bytes);
  }

  putObject(bucket: string, key: string, bytes: Uint8Array): void {
    this.#write(join("s3", bucket, key), bytes);
  }

  setParameter(name: string, value: string): void {
    this.#write(join("ssm", name), `${value}\n`);
  }

  /** Denies all requests to the service until `allow`. */
  deny(service: "s3" | "ssm"): void {
    this.#write(`no-${service}`, "");
  }

  allow(service: "s3" | "ssm"): void {
    rmSync(join(this.directory, `no-${service}`));
  }

  /** The command lines with which the fake tools were called. */
  get calls(): string[] {
    const file = join(this.directory, "calls");
    return existsSync(file) ? readFileSync(file, "utf8").trim().split("\n") : [];
  }

  #write(name: string, content: string | Uint8Array): void {
    const file = join(this.directory, name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, content);
  }
}
