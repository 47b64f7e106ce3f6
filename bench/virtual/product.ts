import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const FILES = [
  "ec2-node/defaults.ts",
  "ec2-node/http/fast-path-connection.ts",
  "ec2-node/http/http-host.ts",
  "ec2-node/http/unread-answers.ts",
  "exports/node.ts",
  "shared/client/caller.ts",
  "shared/client/client.ts",
  "shared/http/handler.ts",
  "shared/programs/define-state-machine.ts",
  "shared/programs/objects/define-object.ts",
  "shared/recording/recorder.ts",
  "shared/release.ts",
  "shared/storage/sqlite.ts",
  "shared/store/key-value-store.ts",
  "worker/groups/create-raft-groups.ts",
];

/** Releases since 0.13 have these. */
const CHANNEL_FILES = [
  "ec2-node/client/channel-transport.ts",
  "ec2-node/http/channels.ts",
  "ec2-node/peers/send-window.ts",
];

type ChannelProduct = typeof import("../../ec2-node/client/channel-transport.ts") &
  typeof import("../../ec2-node/http/channels.ts") &
  typeof import("../../ec2-node/peers/send-window.ts");

/** The exports of `FILES` in one version of Raft Lite. Releases since 0.10 have all that the benchmarks use. */
export type Product = typeof import("../../ec2-node/defaults.ts") &
  typeof import("../../ec2-node/http/fast-path-connection.ts") &
  typeof import("../../ec2-node/http/http-host.ts") &
  typeof import("../../ec2-node/http/unread-answers.ts") &
  typeof import("../../exports/node.ts") &
  typeof import("../../shared/client/caller.ts") &
  typeof import("../../shared/client/client.ts") &
  typeof import("../../shared/http/handler.ts") &
  typeof import("../../shared/programs/define-state-machine.ts") &
  typeof import("../../shared/programs/objects/define-object.ts") &
  typeof import("../../shared/recording/recorder.ts") &
  typeof import("../../shared/release.ts") &
  typeof import("../../shared/storage/sqlite.ts") &
  typeof import("../../shared/store/key-value-store.ts") & {
    readonly channel: ChannelProduct | null;
    /** Declared by hand, because the real declaration needs the types of the Workers runtime. */
    createRaftGroups(
      base: object,
      options: { readonly env: object; readonly machine: object },
    ): { readonly Member: MemberClass; getByName(name: string): unknown };
  };

export type MemberClass = new (state: object, env: object) => object;

export function isLoadable(root: string, files: readonly string[] = FILES): boolean {
  return files.every((file) => existsSync(join(root, file)));
}

/** Loads the sources below `root`. */
export async function loadProduct(root: string): Promise<Product> {
  const load = async (files: readonly string[]) =>
    Object.assign(
      {},
      ...(await Promise.all(files.map((file) => import(pathToFileURL(join(root, file)).href)))),
    );
  return {
    ...(await load(FILES)),
    channel: isLoadable(root, CHANNEL_FILES) ? await load(CHANNEL_FILES) : null,
  };
}
