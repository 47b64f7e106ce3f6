import { posix } from "node:path";
import type { Checkout } from "./references.ts";

const SOURCE = /^(cli|ec2-node|page|shared|sim|worker)\/.*\.tsx?$/;
const DECLARED = /^(?:export )?(?:abstract )?(?:class|interface|type) (\w+)/gm;
const EXPORTED = /^export (?:type )?\{([^}]*)\} from "([^"]+)"/gm;
/** wrangler.toml names its class, whose objects have stored data under that name. */
const DEPLOYED = "worker/main.ts";

/** One line for each type whose name another type of the source has too. Names that the package exports cannot change. */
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
