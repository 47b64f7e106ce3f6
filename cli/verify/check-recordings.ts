import { hasCode } from "../../shared/errors.ts";
import type { Verdict } from "../../shared/recording/verdict.ts";
import { verifyRecordings } from "../../shared/recording/verify.ts";
import { findRecordings } from "./find-recordings.ts";

/**
 * How often the check is attempted, if running nodes remove recording files while it reads them. Ten is plenty, because a
 * node removes a file at most every few minutes.
 */
const MAX_ATTEMPTS = 10;

/**
 * Finds the recordings in `paths` and checks them. Nodes may be running: when one of them removes its oldest file in the
 * meantime, the check starts again. Throws what `findRecordings`, reading and `verifyRecordings` throw.
 */
export async function checkRecordings(
  paths: readonly string[],
  find: typeof findRecordings = findRecordings,
): Promise<Verdict> {
  for (let attempt = 1; ; attempt++) {
    const files = await find(paths);
    try {
      return await verifyRecordings(files);
    } catch (error) {
      const isGone = hasCode(error, "recording-gone");
      if (!isGone || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}
