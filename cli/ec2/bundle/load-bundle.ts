import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { RELEASE } from "../../../shared/release.ts";
import { packageFile, RUNS_FROM_SOURCES } from "../../package-files.ts";
import type { Bundle } from "../plan/model.ts";

let loaded: Promise<Bundle> | undefined;

/**
 * Returns this version's release archive, which names no Node yet. The npm package contains a prebuilt archive. In a
 * checkout, the archive is built from the sources.
 */
export function loadBundle(): Promise<Bundle> {
  loaded ??= load();
  return loaded;
}

async function load(): Promise<Bundle> {
  const bytes = RUNS_FROM_SOURCES ? await build() : readFileSync(PREBUILT);
  const sha256 = createHash("sha256").update(bytes).digest("hex");
  return { bytes, sha256, version: RELEASE };
}

/** The prebuilt bundle, which scripts/build.ts writes below dist/. */
const PREBUILT = packageFile("ec2-node/aws/bundle/raft-lite.tar.gz");

/**
 * Builds the bundle from the sources. The import path is computed, so that the build tools do not follow the import: the
 * published package does not contain the build script.
 */
async function build(): Promise<Uint8Array> {
  const script = pathToFileURL(packageFile("scripts/build-bundle.ts"));
  const { buildBundle } = (await import(script.href)) as { buildBundle: () => Promise<Uint8Array> };
  return buildBundle();
}
