import { expect, test } from "vitest";
import { createCa, issueCertificate } from "../../../cli/certs/issue.ts";
import { ownPeerAddresses } from "../../../ec2-node/peers/own-addresses.ts";

const plain = {
  host: "0.0.0.0",
  port: 8000,
  clientPort: null,
  advertise: null,
  interfaces: ["127.0.0.1", "10.0.0.4"],
};

test.each([
  [{}, [":8000"]],
  [{ host: "10.0.0.4" }, ["http://10.0.0.4:8000", ":8000"]],
  [{ host: "fd00::4" }, ["http://[fd00::4]:8000", ":8000"]],
  [{ advertise: "https://proxy.example/D" }, ["https://proxy.example/D"]],
  [{ clientPort: 9000, advertise: "http://10.0.0.4:8000" }, ["http://10.0.0.4:8000"]],
  [{ clientPort: 9000, advertise: "http://d.example:9000" }, [":8000", "http://d.example:8000"]],
  [
    { clientPort: 9000, advertise: "https://d.example" },
    ["https://d.example", ":8000", "http://d.example:8000"],
  ],
])("with the settings %o, a node offers its peers the addresses %o", (settings, addresses) => {
  expect(ownPeerAddresses({ ...plain, ...settings })).toEqual(addresses);
});

test("with TLS, a node offers its certificate's host names first, and localhost last", async () => {
  const ca = await createCa();
  const addressesWith = async (...hosts: string[]) =>
    ownPeerAddresses({ ...plain, certificate: (await issueCertificate(ca, hosts, 1)).cert });
  expect(await addressesWith("localhost", "127.0.0.1", "a.example", "d.example")).toEqual([
    "https://a.example:8000",
    "https://d.example:8000",
    ":8000",
    "https://localhost:8000",
  ]);
  expect(await addressesWith("d.example", "10.0.0.4")).toEqual([":8000", "https://d.example:8000"]);
});
