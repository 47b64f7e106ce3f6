import { describe, expect, test } from "vitest";
import { isOpenToAll, operatorCidr, readCidrs } from "../../../../cli/ec2/context/client-cidr.ts";
import { isUsageError } from "../../../../shared/config/usage-error.ts";

describe("--client-cidr", () => {
  test.each([
    ["198.51.100.7", ["198.51.100.7/32"]],
    ["198.51.100.7/32", ["198.51.100.7/32"]],
    ["10.0.0.0/8", ["10.0.0.0/8"]],
    ["255.255.255.255", ["255.255.255.255/32"]],
    ["128.0.0.0/1", ["128.0.0.0/1"]],
    ["0.0.0.0/0", ["0.0.0.0/0"]],
    [" 198.51.100.0/24 ,203.0.113.9", ["198.51.100.0/24", "203.0.113.9/32"]],
    ["198.51.100.7,198.51.100.7/32", ["198.51.100.7/32"]],
  ])("`--client-cidr` accepts %s", (text, cidrs) => {
    expect(readCidrs(text)).toEqual(cidrs);
  });

  test.each([
    [
      "10.1.2.3/8",
      /"10\.1\.2\.3\/8" is not the first address of its block: use 10\.0\.0\.0\/8 for the block, or 10/,
    ],
    ["203.0.113.255/25", /use 203\.0\.113\.128\/25 for the block/],
    ["1.2.3.4/0", /use 0\.0\.0\.0\/0 for the block/],
    ["2001:db8::/32", /"2001:db8::\/32" is IPv6, but the nodes have only IPv4 addresses/],
    ["::1", /is IPv6/],
    ["", /"" is not an IPv4 address or CIDR block \(for example/],
    ["198.51.100.7,", /"" is not an IPv4 address or CIDR block/],
    ["198.51.100.0/33", /"198.51.100.0\/33" is not an IPv4 address or CIDR block/],
    ["198.51.100.0/", /is not an IPv4 address or CIDR block/],
    ["198.51.100.0/24/8", /is not an IPv4 address or CIDR block/],
    ["198.51.100.0/-1", /is not an IPv4 address or CIDR block/],
    ["198.51.100.0/0x8", /is not an IPv4 address or CIDR block/],
    ["198.51.100", /is not an IPv4 address or CIDR block/],
    // A leading zero is rejected, because some programs read it as octal.
    ["010.0.0.1", /is not an IPv4 address or CIDR block/],
    ["auto", /"auto" is not an IPv4 address or CIDR block/],
    ["everyone\u001b[2J", /is not an IPv4 address or CIDR block/],
  ])("`--client-cidr` rejects %j", (text, message) => {
    const error = failure(() => readCidrs(text));
    expect(isUsageError(error)).toBe(true);
    expect(String(error)).toMatch(/--client-cidr: /);
    expect(String(error)).toMatch(message);
  });

  test("`isOpenToAll` recognises a CIDR block that covers the whole internet", () => {
    expect(isOpenToAll(readCidrs("198.51.100.7,0.0.0.0/0"))).toBe(true);
    expect(isOpenToAll(readCidrs("10.0.0.0/8,128.0.0.0/1"))).toBe(false);
  });
});

describe("the operator's address", () => {
  test("the operator's address comes from AWS's checkip service, as a /32 block", async () => {
    const asked: string[] = [];
    const cidr = await operatorCidr(async (url, init) => {
      asked.push(`${url} ${init?.redirect}`);
      return new Response("18.185.20.7\n");
    });
    expect(cidr).toBe("18.185.20.7/32");
    expect(asked).toEqual(["https://checkip.amazonaws.com error"]);
  });

  const refused = new Error("fetch failed", { cause: new Error("connect ECONNREFUSED") });
  test.each<[string, typeof fetch, RegExp]>([
    ["a connection error", async () => Promise.reject(refused), /failed: connect ECONNREFUSED\)/],
    [
      "a timeout",
      async () => Promise.reject(new DOMException("late", "TimeoutError")),
      /failed: timed out after 5 s\)/,
    ],
    ["status 403", answer("forbidden", 403), /failed: HTTP 403\)/],
    [
      "an HTML page",
      answer("<html>Please log in to the hotel's network</html>"),
      /did not return an IPv4 address/,
    ],
    ["an empty body", answer(""), /did not return an IPv4 address/],
    ["IPv6", answer("2001:db8::1"), /did not return an IPv4 address/],
    ["two addresses", answer("18.185.20.7, 10.0.0.1"), /did not return an IPv4 address/],
    ...["10.1.2.3", "172.31.0.1", "192.168.1.1", "100.64.0.1", "127.0.0.1", "169.254.169.254", "0.0.0.0"].map(
      (address): [string, typeof fetch, RegExp] => [
        address,
        answer(address),
        /returned [\d.]+, which is not a public address/,
      ],
    ),
    ["multicast", answer("224.0.0.1"), /not a public address/],
    ["broadcast", answer("255.255.255.255"), /not a public address/],
  ])(
    "a one-line error asks for --client-cidr when the address lookup ends with %s",
    async (_, fetchText, reason) => {
      const error = await operatorCidr(fetchText).then(
        () => null,
        (error) => error,
      );
      expect(error).toMatchObject({ code: "operator-address-unknown" });
      expect(error.message).toMatch(reason);
      expect(error.message).toMatch(/^cannot detect your IP address .*: pass --client-cidr with the address/);
      expect(error.message).not.toMatch(/\n|html/);
    },
  );

  test.each(["172.15.255.255", "172.32.0.0", "100.128.0.0", "11.0.0.1", "223.255.255.254"])(
    "%s, which is just outside a reserved IP range, is accepted as the operator's public address",
    async (address) => {
      expect(await operatorCidr(answer(address))).toBe(`${address}/32`);
    },
  );
});

function answer(body: string, status = 200): typeof fetch {
  return async () => new Response(body, { status });
}

function failure(work: () => unknown): unknown {
  try {
    work();
  } catch (error) {
    return error;
  }
  return null;
}
