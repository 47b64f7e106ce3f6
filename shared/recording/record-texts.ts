import type { Where } from "./findings.ts";
import { placeOfWhere, whereOf } from "./findings.ts";
import type { RecordingFile } from "./read-recording.ts";
import { segmentLines } from "./segment-lines.ts";

/** Longer than any record that a node writes. The rest of a longer line is not shown. */
const mostBytes = 1 << 16;

/** The texts of these lines, to be shown with findings. Read again, because the checker keeps no texts. */
export async function readTexts(
  files: readonly RecordingFile[],
  places: readonly Where[],
): Promise<ReadonlyMap<Where, string>> {
  const texts = new Map<Where, string>();
  const decoder = new TextDecoder();
  for (const [file, wanted] of Map.groupBy(places, (where) => placeOfWhere(where).file)) {
    for await (const lines of segmentLines(files[file]!.read())) {
      for (const { number, bytes } of lines) {
        const where = whereOf(file, number);
        if (wanted.includes(where)) texts.set(where, decoder.decode(bytes.subarray(0, mostBytes)));
      }
      if (wanted.every((where) => texts.has(where))) break;
    }
  }
  return texts;
}
