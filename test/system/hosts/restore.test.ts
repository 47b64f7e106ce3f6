import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { LabResult } from "../../../cli/lab/cluster/result.ts";
import { backupFile } from "../../cli/ec2/support/backup-file.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { OPERATOR, Region } from "./support/region.ts";

const LONG_MS = 240_000;

test.skipIf(whyNoHosts() !== null)(
  "`ec2 up --restore` creates three voters with the backup's keys and higher indexes, which survive their first node and pass the lab with tokens",
  { timeout: 2 * LONG_MS },
  async ({ sandbox }) => {
    const region = await Region.open(sandbox);
    const cli = async (line: string): Promise<string> => {
      const running = region.cli(...line.split(" "));
      expect((await running.ended(LONG_MS)).code, running.transcript()).toBe(0);
      return running.stdout;
    };
    const backup = await backupFile(sandbox, "monday");
    const up = await cli(`ec2 up --yes --json --client-cidr ${OPERATOR} --restore ${backup}`);
    const urls = (JSON.parse(up).nodes as { url: string }[]).map(({ url }) => url);
    const [ca, token] = ["ca", "token"].map((name) => join(sandbox.directory, name));
    writeFileSync(ca!, await cli("ec2 ca"));
    writeFileSync(token!, await cli("ec2 token"));
    const call = (line: string) => cli(`${line} --url ${urls.join()} --ca ${ca} --token-file ${token}`);

    const voter = { role: "voter" };
    expect(JSON.parse(await call("members --json"))).toMatchObject([voter, voter, voter]);
    await cli("ec2 stop A");
    expect(await call("kv get name")).toBe("monday");
    await call("kv put later 1");
    // A fencing token is an index, and no cluster that was bootstrapped gets this far.
    expect(JSON.parse(await call("kv get later --json")).ModifyIndex).toBeGreaterThan(2 ** 44);
    await cli("ec2 start A");
    await call("kv check");
    const host = await region.hostOf("A");
    expect(await host.outputOf("ls", "/var/lib/raft-lite")).toBe("lost+found\nnode\n");

    const lab: LabResult = JSON.parse(await cli("ec2 lab --yes --json --out report"));
    expect(lab.summary).toBe("5 of 5 scenarios passed.");
    expect(lab.scenarios[1]!.sentences[0]).toMatch(/committed SET x=5 .* after appending it/);
    expect(lab.scenarios[3]!.sentences.join(" ")).toContain("applied SET z=20 within");
  },
);
