import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "../../../support/process/sandbox.ts";

const PROCEDURES = ["members", "backup", "monitoring", "disks", "upgrading"];

/** The machine that runs a command that works anywhere. */
const ANYWHERE = "10.0.0.1";

/** A line of a procedure, and the address of the machine that runs it. */
export interface Step {
  readonly command: string;
  readonly address: string;
}

/** The fenced `sh` blocks of the operating docs. Each is handed out once. */
export class Manual {
  readonly text: string;
  readonly #blocks: { readonly heading: string; readonly script: string }[] = [];

  constructor(pages: readonly string[] = PROCEDURES) {
    const read = (name: string) => readFileSync(join(CHECKOUT, `docs/operating/${name}.md`), "utf8");
    this.text = pages.map(read).join("\n");
    let heading = "";
    for (const [, title, language, script] of this.text.matchAll(
      /^#+ ([^\n]+)$|^ *```(\w*)\n(.*?)^ *```$/gms,
    )) {
      heading = title ?? heading;
      if (language === "sh") this.#blocks.push({ heading, script: script! });
    }
  }

  /** The blocks that have not been handed out. */
  get left(): readonly string[] {
    return this.#blocks.map(({ heading, script }) => `${heading}: ${script}`);
  }

  /** The next block under this heading. */
  script(heading: string): string {
    const at = this.#blocks.findIndex((block) => block.heading === heading);
    if (at < 0) throw new Error(`no further sh block under "${heading}"`);
    return this.#blocks.splice(at, 1)[0]!.script;
  }

  /** The next block under this heading. A line that starts a node or opens a data directory must end with `# on ADDRESS`. */
  steps(heading: string): Step[] {
    const lines = this.script(heading).trim().split("\n");
    return lines.map((line) => {
      const [, command, address] = /^(.*?)\s+# on (\S+)$/.exec(line) ?? [];
      if (command !== undefined && address !== undefined) return { command, address };
      if (/^raft-lite node |--data-dir/.test(line)) throw new Error(`no machine is named: ${line}`);
      return { command: line, address: ANYWHERE };
    });
  }
}
