import { posix } from "node:path";
import GithubSlugger from "github-slugger";

/** The files of a checkout, by their paths from its root, with slashes. */
export interface Checkout {
  readonly files: readonly string[];
  readonly read: (file: string) => string;
}

const TOP = "bench|bin|cli|docs|ec2-node|examples|exports|page|scripts|shared|sim|test|worker";
/** Matches a path from the repository's root to a folder, or to a file with an extension. */
const ROOT_PATH = new RegExp(`(?<![\\w./:-])(?:${TOP})/[\\w./-]*\\w(#[\\w-]+)?(?![\\w./-]*[\\w*{$<…])`, "g");
/** Matches the name or partial path of a TypeScript or Markdown file. */
const FILE_NAME = /(?<![\w./:*}-])[a-z][\w/-]*(?:\.slow)?(?:\.test)?\.(?:tsx?|md)\b/g;
/** Matches files that need not exist in the checkout, because users create them or they are generated. */
const NOT_OURS = /^(app\.ts|src\/index\.ts|(lab-report\/)?report\.md|shared\/http\/page-html\.ts)$/;
/** Matches a file that a guide tells its reader to create. */
const CREATED = /[Cc]reate `[^`]+`/g;
const FENCED = /^( *)```.*?^\1```/gms;

/**
 * Returns a message for each broken reference. In docs it checks links, anchors, files and `npm run` scripts. In code it
 * checks files named in comments, and docs pages named anywhere, because messages refer to them too.
 */
export function brokenReferences({ files, read }: Checkout): string[] {
  const paths = new Set(files.flatMap((file) => [file, ...foldersOf(file)]));
  const scripts = Object.keys(JSON.parse(read("package.json")).scripts);
  const exists = (target: string): boolean => {
    const [path = "", anchor] = target.split("#");
    if (!paths.has(path.replace(/\/$/, ""))) return NOT_OURS.test(path);
    return anchor === undefined || anchorsOf(read(path)).includes(anchor);
  };
  const isNamed = (name: string) =>
    NOT_OURS.test(name) || files.some((file) => `/${file}`.endsWith(`/${name}`));
  const missingFiles = (text: string) => [
    ...(text.match(ROOT_PATH) ?? []).filter((path) => !exists(path)),
    ...(text.match(FILE_NAME) ?? []).filter((name) => !isNamed(name)),
  ];

  function inPage(file: string, text: string): string[] {
    const prose = text.replace(FENCED, "");
    const links = [...prose.matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g)].map(([, link]) => link!);
    const resolved = (link: string) =>
      link.startsWith("#") ? file + link : posix.join(posix.dirname(file), link);
    const runs = [...text.matchAll(/npm run ([a-z][\w:]*\w)/g)];
    return [
      ...links.filter((link) => !exists(resolved(link))),
      ...missingFiles((prose.replace(CREATED, "").match(/`[^`\n]+`/g) ?? []).join("\n")),
      ...runs.flatMap(([line, name]) => (scripts.includes(name!) ? [] : line)),
    ];
  }

  function inCode(text: string): string[] {
    const comments = text.match(/(?:^\s*(?:\/?\*|#(?= ))|(?:^|\s)\/\/).*/gm) ?? [];
    const pages = text.match(/(?<![\w/-])docs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [];
    return missingFiles([...comments, ...pages].join("\n"));
  }

  return files.flatMap((file) => {
    if (file.endsWith(".md")) return lines(file, inPage(file, read(file)));
    return /(\.(tsx?|js|jsonc|toml|service)|^\.ci\/run)$/.test(file) ? lines(file, inCode(read(file))) : [];
  });
}

function lines(file: string, missing: readonly string[]): string[] {
  return [...new Set(missing)].map((target) => `${file}: ${target} does not exist`);
}

function foldersOf(file: string): string[] {
  return [...file.matchAll(/\//g)].map(({ index }) => file.slice(0, index));
}

/** Returns the anchors that GitHub generates for a page's headings. */
function anchorsOf(page: string): string[] {
  const slugger = new GithubSlugger();
  return [...page.replace(FENCED, "").matchAll(/^#+ (.*)/gm)].map(([, heading]) => slugger.slug(heading!));
}
