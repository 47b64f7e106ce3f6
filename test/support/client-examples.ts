const SETUP = /^import \{ createClient \}.*?^const client = .*?;\n/ms;

/**
 * A guide creates its client only in its first example. Copies that setup into the others, so that each is a complete program
 * for Node. Omits the examples that are Workers.
 */
export function withClientSetup([first = "", ...others]: readonly string[]): string[] {
  const setup = SETUP.exec(first)?.[0];
  if (setup === undefined) throw new Error("the guide's first example does not create a client");
  return [
    first,
    ...others.filter((example) => !example.includes("cloudflare:workers")).map((example) => setup + example),
  ];
}

/** Returns the lines that an example prints, according to its comments. */
export function promisedOutput(source: string): string[] {
  return [...source.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].flatMap(([, said]) =>
    said!.split(", then "),
  );
}
