import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { NodeTls } from "../../../ec2-node/tls/node-tls.ts";
import { TlsTransport } from "../../../ec2-node/tls/tls-transport.ts";
import { withDirectory } from "../../shared/storage/support.ts";
import { writeSet } from "./support.ts";

test.for([
  ["stay on the old streams until the new ones are open", false, ["old", "new"]],
  ["leave the old streams at once if a CA was withdrawn", true, ["new", "new"]],
] as const)("after a renewal, RPCs %s", { tags: "long" }, ([, isWithdrawn, expected]) =>
  withDirectory(async (directory) => {
    const { files, pem } = await writeSet(directory, await createCa());
    const [old, renewed] = ["old", "new"].map(
      (body) =>
        new PeerStreamsIn({
          secret: undefined,
          exchange: async () => ({ status: 200, body, peer: null }),
          onPeer: () => undefined,
        }),
    ) as [PeerStreamsIn, PeerStreamsIn];
    let streams = old;
    const server = createServer(pem).on("upgrade", (_, socket, head) => streams.take(socket as Socket, head));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const address = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const tls = new NodeTls(files, () => undefined);
    const transport = new TlsTransport(tls, {});
    onTestFinished(() => {
      for (const one of [transport, tls, old, renewed, server]) one.close();
    });
    await transport.connect(address);

    streams = renewed;
    for (const listener of tls.onRenewed) listener(isWithdrawn);
    const [, during] = await Promise.all([transport.connect(address), transport.post(address, "{}", 20_000)]);
    expect([during.body, (await transport.post(address, "{}", 20_000)).body]).toEqual(expected);
  }),
);
