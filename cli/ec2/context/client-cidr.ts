import { BlockList, isIPv4, isIPv6 } from "node:net";
import { usageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { failureReason } from "./fetch-failure.ts";

/**
 * An AWS service that responds with the caller's public IP address. It is reachable only over IPv4, so it reports an IPv4
 * address.
 */
const ADDRESS_SERVICE = "https://checkip.amazonaws.com";
const ASK_WITHIN_MS = 5000;

/** Blocks from IANA's special-purpose registry. No request on the internet comes from them. */
const NOT_PUBLIC: readonly (readonly [address: string, prefix: number])[] = [
  ["0.0.0.0", 8],
  ["10.0.0.0", 8],
  ["100.64.0.0", 10],
  ["127.0.0.0", 8],
  ["169.254.0.0", 16],
  ["172.16.0.0", 12],
  ["192.0.0.0", 24],
  ["192.0.2.0", 24],
  ["192.168.0.0", 16],
  ["198.18.0.0", 15],
  ["198.51.100.0", 24],
  ["203.0.113.0", 24],
  ["224.0.0.0", 4],
  ["240.0.0.0", 4],
];

/**
 * Parses `--client-cidr`: comma-separated IPv4 CIDR blocks. Keeps their order, and drops duplicates. An address without a
 * prefix length means /32. Throws a usage error.
 */
export function readCidrs(text: string): string[] {
  return [...new Set(text.split(",").map((part) => readCidr(part.trim())))];
}

export function isOpenToAll(cidrs: readonly string[]): boolean {
  return cidrs.includes("0.0.0.0/0");
}

/** Whether two CIDR blocks have an address in common. */
export function overlap(one: string, other: string): boolean {
  const [[a = "", aBits], [b = "", bBits]] = [one.split("/"), other.split("/")];
  const bits = Math.min(Number(aBits), Number(bBits));
  return firstOf(a, bits) === firstOf(b, bits);
}

function readCidr(text: string): string {
  const [address = "", prefix = "32", ...rest] = text.split("/");
  if (isIPv6(address)) {
    throw usageError(`--client-cidr: "${text}" is IPv6, but the nodes have only IPv4 addresses`);
  }
  const bits = /^\d{1,2}$/.test(prefix) ? Number(prefix) : Number.NaN;
  if (!isIPv4(address) || !(bits <= 32) || rest.length > 0) {
    throw usageError(
      `--client-cidr: "${text}" is not an IPv4 address or CIDR block (for example, 198.51.100.7 or 198.51.100.0/24)`,
    );
  }
  const canonical = `${firstOf(address, bits)}/${bits}`;
  if (!canonical.startsWith(`${address}/`)) {
    throw usageError(
      `--client-cidr: "${text}" is not the first address of its block: use ${canonical} for the block, or ${address} for one address`,
    );
  }
  return canonical;
}

/** Returns the network address of `address`/`bits`. `ipaddr.js` would add 25 kB to the package instead of this and NOT_PUBLIC. */
function firstOf(address: string, bits: number): string {
  const number = address.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
  const first = number - (number % 2 ** (32 - bits));
  return [24, 16, 8, 0].map((shift) => Math.floor(first / 2 ** shift) % 256).join(".");
}

/**
 * Returns this machine's public address as a /32 block. Throws `operator-address-unknown` if the lookup fails, or does not
 * return a public IPv4 address.
 */
export async function operatorCidr(send: typeof fetch = fetch): Promise<string> {
  const address = await askAddress(send);
  if (!isIPv4(address)) throw unknown(`${ADDRESS_SERVICE} did not return an IPv4 address`);
  const notPublic = new BlockList();
  for (const block of NOT_PUBLIC) notPublic.addSubnet(...block, "ipv4");
  if (!notPublic.check(address)) return `${address}/32`;
  throw unknown(`${ADDRESS_SERVICE} returned ${address}, which is not a public address`);
}

async function askAddress(send: typeof fetch): Promise<string> {
  try {
    const signal = AbortSignal.timeout(ASK_WITHIN_MS);
    const reply = await send(ADDRESS_SERVICE, { signal, redirect: "error" });
    if (!reply.ok) throw new Error(`HTTP ${reply.status}`);
    return (await reply.text()).trim();
  } catch (error) {
    throw unknown(`request to ${ADDRESS_SERVICE} failed: ${failureReason(error, ASK_WITHIN_MS)}`, error);
  }
}

function unknown(why: string, cause?: unknown): RaftLiteError {
  return new RaftLiteError(
    "operator-address-unknown",
    `cannot detect your IP address (${why}): pass --client-cidr with the address or block that may connect to the nodes`,
    { cause },
  );
}
