/**
 * Joins the arguments after `--peers`, up to the next flag, into one value. The lab assignment's command has a space after
 * the comma (`--peers h:p, h:p`), so the shell passes two arguments. Joining is safe, because `node` has no positional
 * arguments. A mistyped word is reported as an invalid peer.
 */
export function joinPeerWords(argv: readonly string[]): string[] {
  const joined: string[] = [];
  let open = false;
  for (const [at, word] of argv.entries()) {
    // Leave the arguments after `--` unchanged, because they are another program's command line.
    if (word === "--") return [...joined, ...argv.slice(at)];
    if (open && !word.startsWith("-")) {
      const value = joined.pop();
      joined.push(value === "--peers" ? `--peers=${word}` : `${value} ${word}`);
    } else {
      joined.push(word);
      open = word === "--peers" || word.startsWith("--peers=");
    }
  }
  return joined;
}

/** The typographic dashes that word processors substitute for hyphens. */
const DASHES = /^[\u2010-\u2015\u2212]+-?(?=[a-z])/;

/**
 * Changes the typographic dashes of known `flags` back to hyphens. Commander would take such a flag for an argument:
 * `command SET x=5 –url URL`, pasted from a PDF, would store the flag and its URL in the default cluster.
 */
export function withHyphens(argv: readonly string[], flags: readonly (string | undefined)[]): string[] {
  const end = argv.indexOf("--");
  return argv.map((word, at) => {
    const flag = word.replace(DASHES, (dashes) => (word.length - dashes.length > 1 ? "--" : "-"));
    return (end < 0 || at < end) && flags.includes(flag.split("=")[0]) ? flag : word;
  });
}

/** Whether a word is a flag, and not an argument such as a negative number. */
export function isFlag(word: string): boolean {
  return /^-[^\d.]/.test(word);
}

/** Removes quotes that the shell has not removed: typographic quotes, and ' in cmd.exe. */
export function withoutQuotes(text: string): string {
  const [, within] = /^['\u2018-\u201f]([^'\u2018-\u201f]*)['\u2018-\u201f]$/.exec(text) ?? [];
  return within ?? text;
}
