import { isIP, SocketAddress } from "node:net";
import { plainIp } from "../../shared/membership/discovery/announced-address.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import { ownAddresses } from "../options/self.ts";
import { peerNames } from "../peers/name-lookup.ts";

/** How often host names are looked up, and the interfaces listed, even if no caller asks. */
const REFRESH_MS = 5_000;

/** The machines that a protected node serves: its own, and those of its peers. */
export class KnownMachines {
  readonly #peerUrls: () => readonly string[];
  readonly #timer: NodeJS.Timeout;
  #own: readonly string[] = [];

  /** `peerUrls` returns the current base URLs of the peers. */
  constructor(peerUrls: () => readonly string[]) {
    this.#peerUrls = peerUrls;
    this.#refresh();
    this.#timer = setInterval(() => this.#refresh(), REFRESH_MS).unref();
  }

  /** Whether the IP address belongs to one of the machines. Never waits: a host name counts with its last known addresses. */
  has(address: string): boolean {
    const ip = canonical(address);
    return isLoopback(ip) || this.#own.includes(ip) || this.#peerAddresses().includes(ip);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #refresh(): void {
    this.#own = ownAddresses().map(canonical);
    this.#peerAddresses();
  }

  #peerAddresses(): string[] {
    return [...new Set(this.#peerUrls())].flatMap((url) => {
      // The stored address of a Durable Object may be a placeholder, which names no machine.
      const host = /^https?:/.test(url) ? URL.parse(url)?.hostname.replace(/^\[|\]$/g, "") : undefined;
      if (host === undefined) return [];
      return isIP(host)
        ? canonical(host)
        : peerNames.knownAddresses(host).map((one) => canonical(one.address));
    });
  }
}

/** Returns one spelling for each IP address: IPv6 in its shortest form and without a zone, and a mapped address as IPv4. */
function canonical(ip: string): string {
  if (isIP(ip) !== 6) return ip;
  return plainIp(new SocketAddress({ address: ip.replace(/%.*/, ""), family: "ipv6" }).address);
}
