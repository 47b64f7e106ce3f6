import { isIP } from "node:net";
import { domainToASCII } from "node:url";
import { Command } from "commander";
import { APPLE_MAX_DAYS } from "../../ec2-node/tls/settings.ts";
import { listItems } from "../../shared/config/lists.ts";
import { wholeNumber } from "../../shared/config/numbers.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { print } from "../support/terminal/output.ts";
import { quoted } from "../support/terminal/shell-text.ts";

/** `raft-lite certs DIR --hosts …`: makes a CA and a certificate for nodes, or renews the certificate. */
export function certsCommand(): Command {
  return new Command("certs")
    .summary("create or renew TLS certificates")
    .description("create a CA and a node certificate; run it again to renew the certificate")
    .argument("<dir>", "output directory")
    .option("--hosts <list...>", "host names and IP addresses of the nodes (default: same as the last run)")
    .option("--days <days>", "how long the certificate is valid", "730")
    .action(async (directory: string, flags: { hosts?: string[]; days: string }) => {
      if (directory === "") throw usageError("the directory name is empty");
      const days = wholeNumber("--days", flags.days, 1, 3650);
      const words = listItems(flags.hosts ?? []);
      // Imported lazily, so that other commands do not load this module.
      const { writeCertificates } = await import("../certs/certificate-directory.ts");
      const set = await writeCertificates(directory, [...new Set(words.map(readCertifiedHost))], days);
      const [cert, key, ca] = [set.certFile, set.keyFile, set.caFile].map(quoted);
      print([
        `Created a certificate for ${set.hosts.join(", ")}, valid for ${days} days ` +
          `and signed by ${set.isNewCa ? "a new" : "the existing"} CA.`,
        `Nodes:   --tls-cert ${cert} --tls-key ${key} --tls-ca ${ca}`,
        `Clients: --ca ${ca}, or curl --cacert ${ca}`,
        `Keep ${set.caKeyFile} for renewals. The nodes do not need it.`,
        ...(days > APPLE_MAX_DAYS
          ? [
              `macOS and iOS will reject this certificate. To support them, pass --days ${APPLE_MAX_DAYS} or less.`,
            ]
          : []),
      ]);
    });
}

function readCertifiedHost(text: string): string {
  const address = text.replace(/^\[(.*)\]$/, "$1");
  if (isIP(address) === 4) return address;
  // Normalise an IPv6 address to hexadecimal, because the certificate library misreads ::ffff:1.2.3.4.
  const ipv6 = isIP(address) === 6 ? URL.parse(`http://[${address}]`) : null;
  if (ipv6 !== null) return ipv6.hostname.slice(1, -1);
  const name = /[/?#\\]/.test(text) ? "" : domainToASCII(text);
  if (/^(\*\.)?[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name) && !isIP(name)) return name;
  throw usageError(`--hosts: "${text}" is not a host name or IP address; omit the scheme and port`);
}
