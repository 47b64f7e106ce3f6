import { channelTransport } from "../../ec2-node/client/channel-transport.ts";
import { connectionPool, httpTransport } from "../../ec2-node/client/http-transport.ts";
import { streamedWatch } from "../../ec2-node/client/streamed-watch.ts";
import { TRANSPORT, WATCH_KEY } from "../../shared/client/caller.ts";
import type { ClientOptions } from "../../shared/client/client.ts";
import { Client } from "../../shared/client/client.ts";
import type { ClientTransport } from "../../shared/client/transport/exchange.ts";

/** The two transports of `raft-lite/client/node`. Each call of `create` stands for a program with its own connections. */
export const NODE_TRANSPORTS = [
  { name: "the channel", create: () => channelTransport(connectionPool(undefined)) },
  { name: "the fallback", create: () => httpTransport(connectionPool(undefined)) },
] as const;

export function clientOver(transport: ClientTransport, options: ClientOptions): Client {
  return new Client(options, { [TRANSPORT]: transport, [WATCH_KEY]: streamedWatch });
}
