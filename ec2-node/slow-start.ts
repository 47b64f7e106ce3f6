import { sizeText } from "../shared/text/size-text.ts";

const FIRST_REPORT_MS = 3000;
const REPORT_EVERY_MS = 10_000;

/** Returns a function to call often while a node opens. It reports what the node is reading, if that takes long. */
export function slowStartReporter(
  directory: string,
  sizeBytes: () => number,
  report: ((message: string) => void) | undefined,
): () => void {
  const startedAt = performance.now();
  let reportAt = startedAt + FIRST_REPORT_MS;
  return () => {
    const now = performance.now();
    if (now < reportAt) return;
    reportAt = now + REPORT_EVERY_MS;
    const seconds = Math.round((now - startedAt) / 1000);
    report?.(
      `Not serving yet: reading and verifying ${sizeText(sizeBytes())} of log and state in ${directory} (${seconds} s so far)`,
    );
  };
}
