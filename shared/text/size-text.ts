const UNITS = ["B", "kB", "MB", "GB", "TB"];

/** Formats a byte count with up to three significant digits: 1.25 GB. */
export function sizeText(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${Number((bytes / 1000 ** power).toPrecision(3))} ${UNITS[power]}`;
}
