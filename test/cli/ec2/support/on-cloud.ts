import https from "node:https";
import { expect, onTestFinished, vi } from "vitest";
import { Deployment } from "./deployment.ts";
import type { CloudOptions } from "./fake-cloud.ts";
import { mockClients } from "./mock-clients.ts";

/** Creates a `Deployment` on a new fake cloud, which serves all SDK calls until the test ends. */
export function onCloud(options: CloudOptions = {}): Deployment {
  const deployment = new Deployment(options);
  const mocked = mockClients(deployment.cloud);
  // The lab calls the nodes itself. If one of its refusals breaks, the request must not go out to a made-up address.
  const requests = vi.spyOn(https, "request").mockImplementation(() => {
    throw new Error("the fake cloud's nodes take no requests");
  });
  onTestFinished(() => {
    mocked.restore();
    requests.mockRestore();
  });
  return deployment;
}

/** A cluster of three that runs on a fake cloud. */
export async function running(): Promise<Deployment> {
  const deployment = onCloud();
  expect((await deployment.up()).code).toBe(0);
  return deployment;
}

type RunningNode = ReturnType<Deployment["nodes"]["nodes"]>[number];

function nodeOf(deployment: Deployment, id: string): RunningNode {
  return deployment.nodes.nodes().find(({ launched }) => launched.id === id)!;
}

/** The instance of node `id`. */
export function instanceOf(deployment: Deployment, id: string): RunningNode["instance"] {
  return nodeOf(deployment, id).instance;
}

/** Returns the settings in the user data of node `id`. */
export function launchOf(deployment: Deployment, id: string): RunningNode["launched"] {
  return nodeOf(deployment, id).launched;
}
