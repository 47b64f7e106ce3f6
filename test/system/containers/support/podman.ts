import { cpSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pack, run } from "../../../package/tarball/project.ts";
import { findTool } from "../../../support/process/find-tool.ts";
import { CHECKOUT, NODE } from "../../../support/process/sandbox.ts";
import { until } from "../../../support/until.ts";
import type { Namespace } from "./namespace.ts";

/** Starts podman with its own storage and socket. `docker` and `docker compose` in the namespace then use it. */
export async function startPodman(namespace: Namespace): Promise<void> {
  const { sandbox, env } = namespace;
  env.DOCKER_HOST = "unix:///run/podman.sock";
  env.CONTAINERS_CONF = join(sandbox.directory, "containers.conf");
  env.CONTAINERS_STORAGE_CONF = join(sandbox.directory, "storage.conf");
  // crun rejects hybrid cgroups, and podman's default limits can be above the host's.
  writeFileSync(
    env.CONTAINERS_CONF,
    `[containers]
    default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
    log_driver = "k8s-file"
    [engine]
    runtime = "runc"
    cgroup_manager = "cgroupfs"
    events_logger = "file"
    pull_policy = "never"
    [network]
    network_backend = "netavark"
    network_config_dir = "${sandbox.folder("networks")}"`,
  );
  writeFileSync(
    env.CONTAINERS_STORAGE_CONF,
    `[storage]
    driver = "overlay"
    runroot = "/run/storage"
    graphroot = "${sandbox.folder("storage")}"`,
  );
  writeFileSync(
    join(sandbox.folder("bin"), "docker"),
    '#!/bin/sh\nif [ "$1" = compose ]; then shift; exec docker-compose "$@"; fi\nexec podman "$@"\n',
    { mode: 0o755 },
  );
  namespace.start("podman system service --time 0 $DOCKER_HOST");
  await until("podman listens", () => namespace.run("test -S /run/podman.sock"));
}

/** Builds deploy/Dockerfile on a base that is made of this machine's programs. */
export async function buildImage(namespace: Namespace): Promise<void> {
  const base = namespace.sandbox.folder("base");
  copyPrograms(base);
  bundleDependencies(pack(namespace.directory), namespace.sandbox.folder("unpacked"));
  await namespace.run(
    `mkdir -m 1777 "$1/tmp"
    tar -C "$1" -cf "$1.tar" .
    podman import --change "ENV PATH=/usr/local/bin:/usr/bin:/bin" --change "ENV HOME=/root" \
      --change "ENV npm_config_offline=true" "$1.tar" localhost/base
    podman build --pull=never --layers=false --network none --format docker --build-arg BASE=localhost/base --tag localhost/raft-lite .`,
    base,
  );
}

function copyPrograms(base: string): void {
  const copy = (from: string, to = from): void =>
    cpSync(realpathSync(from), join(base, to), { recursive: true });
  const tools = ["/usr/bin/env", ...["sh", "rm", "mkdir", "chown", "date"].map((name) => `/bin/${name}`)];
  const libraries = run("ldd", [NODE, ...tools], base).match(/\/\S+(?= \(0x)/g) ?? [];
  for (const path of new Set([...tools, ...libraries])) copy(path);
  copy(NODE, "/usr/local/bin/node");
  copy(join(realpathSync(findTool("npm")!), "../.."), "/usr/local/lib/node_modules/npm");
  symlinkSync("../lib/node_modules/npm/bin/npm-cli.js", join(base, "usr/local/bin/npm"));
}

/** The build has no network, so the archive gets the package's dependencies from this checkout. */
function bundleDependencies(archive: string, scratch: string): void {
  run("tar", ["-xf", archive], scratch);
  const path = join(scratch, "package/package.json");
  const manifest: { dependencies: Record<string, string> } = JSON.parse(readFileSync(path, "utf8"));
  const names = Object.keys(manifest.dependencies);
  for (const name of names)
    cpSync(join(CHECKOUT, "node_modules", name), join(scratch, "package/node_modules", name), {
      recursive: true,
      dereference: true,
    });
  writeFileSync(path, JSON.stringify({ ...manifest, bundleDependencies: names }));
  run("tar", ["-czf", archive, "package"], scratch);
}
