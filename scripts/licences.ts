import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly repository?: string | { readonly url?: string };
}

interface BundledPackage {
  readonly title: string;
  /**
   * The package's repository and licence name, or undefined unless its manifest has both. A package without a licence file
   * gets the text of another package with the same `origin`.
   */
  readonly origin: string | undefined;
  readonly licence: string | undefined;
  /** The package's NOTICE files, which the Apache licence requires to be redistributed. */
  readonly notices: readonly string[];
}

/**
 * The text of THIRD-PARTY-LICENSES for a bundle of these modules, given by their absolute paths. Packages with the same
 * text share it. Throws when a package has no licence file.
 */
export function licencesOf(modules: readonly string[]): string {
  const directories = modules.flatMap(
    (path) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path.replaceAll("\\", "/"))?.[0] ?? [],
  );
  const packages = [...new Set(directories)].sort().map(readPackage);
  const groups = Map.groupBy(packages, (one) => [licenceOf(one, packages), ...one.notices].join("\n\n"));
  const sections = [...groups].map(([text, group]) => {
    const titles = [...new Set(group.map(({ title }) => title))];
    return `${titles.join("\n")}\n${"-".repeat(titles.at(-1)!.length)}\n\n${text}\n`;
  });
  return sections.join("\n");
}

/**
 * Returns a package's licence text. A few AWS SDK packages lack the file, and get the text of another package from the same
 * repository.
 */
function licenceOf({ title, origin, licence }: BundledPackage, all: readonly BundledPackage[]): string {
  const text = licence ?? all.find((other) => origin && other.origin === origin && other.licence)?.licence;
  if (text === undefined) throw new Error(`${title} has no file with its licence`);
  return text;
}

function readPackage(directory: string): BundledPackage {
  const read = (file: string) => readFileSync(join(directory, file), "utf8").replaceAll("\r\n", "\n").trim();
  const files = readdirSync(directory).sort();
  const texts = (pattern: RegExp) => files.filter((file) => pattern.test(file)).map(read);
  const { name, version, license, repository } = JSON.parse(read("package.json")) as Manifest;
  const url = typeof repository === "string" ? repository : repository?.url;
  return {
    title: `${name} ${version}`,
    origin: url && license && `${url} ${license}`,
    licence: texts(/^licen[cs]e([.-]|$)/i).join("\n\n") || undefined,
    notices: texts(/^(copyright)?notice(\.|$)/i),
  };
}
