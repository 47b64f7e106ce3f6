import { posix } from "node:path";
import type { Checkout } from "./references.ts";

const SOURCE = /^(cli|ec2-node|page|shared|sim|worker)\/.*\.tsx?$/;
const DECLARED = /^(?:export )?(?:abstract )?(?:class|interface|type) (\w+)/gm;
const EXPORTED = /^export (?:type )?\{([^}]*)\} from "([^"]+)"/gm;
/**
 * The file that is exempt from the check for duplicate type names. Its class cannot be renamed, because wrangler.toml and
 * the data of deployed Durable Objects use the name.
 */
const DEPLOYED = "worker/main.ts";

/**
 * Returns a message for each type that shares its name with another type. The package's exported types are exempt, because
 * they cannot be renamed.
 */
export function repeatedTypeNames({ files, read }: Checkout): string[] {
  const exported = new Set(
    files
      .filter((file) => /^exports\/.*\.ts$/.test(file))
      .flatMap((file) => [...read(file).matchAll(EXPORTED)])
      .flatMap(([, names, from]) =>
        names!.match(/\w+/g)!.map((name) => `${posix.join("exports", from!)} ${name}`),
      ),
  );
  const declared = files
    .filter((file) => SOURCE.test(file) && file !== DEPLOYED)
    .flatMap((file) => [...read(file).matchAll(DECLARED)].map(([, name]) => ({ file, name: name! })));
  return declared.flatMap(({ file, name }) => {
    const other = declared.find((one) => one.name === name && one.file !== file);
    if (other === undefined || exported.has(`${file} ${name}`)) return [];
    return `${file}: ${other.file} has a type ${name} too: give each a name that says what it holds`;
  });
}
