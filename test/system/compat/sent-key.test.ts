import { expect } from "vitest";
import { createClient } from "../../../ec2-node/client/client.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { releasesMissing, unpackRelease } from "./support/release.ts";
import { mixedCluster } from "./support/released-nodes.ts";

test.skipIf(releasesMissing !== null).for(["0.1", "0.2", "0.3", "0.4", "0.5", "0.6"] as const)(
  "a node of release %s ignores ?sent-key",
  async (name, { sandbox }) => {
    const cluster = await mixedCluster(sandbox, [unpackRelease(name)]);
    cluster.start();
    const { url } = await cluster.leader();
    const client = createClient({ nodes: [url] });
    // Both copies of this key make the longest URL that the client sends.
    const key = `/${"%".repeat(511)}`;
    expect(await runRaftLite(sandbox, url, ["kv", "put", key, "1"])).toMatchObject({ code: 0 });
    expect((await client.get(key))?.text()).toBe("1");
    expect(await client.keys("/")).toEqual([key]);
    const watch = client.watch(key);
    sandbox.atEnd(() => watch.return());
    await watch.next();
    const next = watch.next();
    await client.put(key, "2");
    expect((await next).value?.entry?.text()).toBe("2");
  },
);
