import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const [OLD, NEW] = ["old", "new"].map((word) => word.repeat(10)) as [string, string];

test("the secret and a token can be rotated in a running cluster without downtime", async ({ sandbox }) => {
  const write = (name: string, text: string) => writeFileSync(join(sandbox.directory, name), text);
  const tokens = (...secrets: string[]) => secrets.map((secret) => `app ${secret} write:app/\n`).join("");
  write("secret", "first-secret");
  write("tokens", tokens(OLD));
  const cluster = await sandbox.cluster("AB", ["--secret-file", "secret", "--token-file", "tokens"]);
  cluster.start();
  const nodes = cluster.nodes.map(({ url }) => url);
  const count = async (token: string) =>
    (
      await createClient({ nodes, token, timeoutMs: 60_000 }).update(
        "app/n",
        (entry) => `${entry?.text() ?? ""}|`,
      )
    )?.text();
  const allSay = (words: string, times = 1) =>
    until(words, () =>
      cluster.nodes.every(({ lines }) => lines.filter((line) => line.includes(words)).length >= times),
    );
  expect(await count(OLD)).toBe("|");

  write("tokens", `app ${NEW}`);
  write("secret", "first-secret\nsecond-secret-of-the-cluster\n");
  await allSay("Keeping the previous content of tokens");
  await allSay("Reloaded secret: two secrets");
  expect(await count(OLD)).toBe("||");

  write("tokens", tokens(OLD, NEW));
  write("secret", "second-secret-of-the-cluster\nfirst-secret\n");
  await allSay("Reloaded tokens: tokens app, app");
  await allSay("Reloaded secret", 2);
  expect([await count(OLD), await count(NEW)]).toEqual(["|||", "||||"]);

  write("tokens", tokens(NEW));
  write("secret", "second-secret-of-the-cluster");
  await allSay("Reloaded tokens", 2);
  await allSay("Reloaded secret: one secret");
  expect(await count(NEW)).toBe("|||||");
  for (const token of [OLD, "first-secret"])
    await expect(count(token)).rejects.toMatchObject({ status: 401 });

  const client = createClient({ nodes, token: NEW, timeoutMs: 60_000 });
  await (await client.lock("app/job")).release();
  await expect(client.lock("other/job")).rejects.toMatchObject({ code: "forbidden" });
  const log = () => cluster.nodes.flatMap(({ lines }) => lines).join("\n");
  await until("the log names the token", () => log().includes("token app may not"));
  expect(log()).not.toMatch(
    /oldold|newnew|first-secret|second-secret-of-the-cluster|unauthorized|not the cluster's secret/,
  );
});
