/**
 * The stored versions that releases have written: 2 by 0.1, 3 and 4 by 0.2, 5 to 7 by 0.3, and 7 by every later release. From 0.6 on,
 * a release writes 9 once a key has had an expiry. A suffix names the release, unless it was the first to write that version.
 */
export const FORMATS = [
  2,
  3,
  4,
  5,
  6,
  7,
  "7-0.4",
  "7-0.5",
  "7-0.6",
  "7-0.7",
  "7-0.8",
  "7-0.9",
  "7-0.10",
  "7-0.11",
  "7-0.12",
  "7-0.13",
  9,
  "9-0.7",
  "9-0.8",
  "9-0.9",
  "9-0.10",
  "9-0.11",
  "9-0.12",
  "9-0.13",
] as const;
export type Format = (typeof FORMATS)[number];

/** Only `defineObject` uses format 8, so these fixtures hold no key-value store. Release 0.4 wrote the oldest. */
export const OBJECT_FORMATS = [
  8,
  "8-0.5",
  "8-0.6",
  "8-0.7",
  "8-0.8",
  "8-0.9",
  "8-0.10",
  "8-0.11",
  "8-0.12",
  "8-0.13",
] as const;
export type ObjectFormat = (typeof OBJECT_FORMATS)[number];

/** The earliest moment in the fixtures of format 9. It lies in the year 2200, so that no key expires during a test. */
export const FIRST_EXPIRY: number = Date.UTC(2200, 0);

export function versionOf(format: Format | ObjectFormat): number {
  return Number.parseInt(String(format), 10);
}

/** Whether this is the oldest fixture of its format, which is the only one that the CI gate opens. */
export function isOldestFixture(format: Format | ObjectFormat): boolean {
  return format === [...FORMATS, ...OBJECT_FORMATS].find((other) => versionOf(other) === versionOf(format));
}

export function fixtureTags(format: Format | ObjectFormat): string[] {
  return isOldestFixture(format) ? [] : ["extended"];
}

/** The newest format of each release that supports backups. These fixtures include a backup. */
export const BACKUP_FORMATS: readonly Format[] = [
  4,
  7,
  "7-0.4",
  "7-0.5",
  "7-0.6",
  "7-0.7",
  "7-0.8",
  "7-0.9",
  "7-0.10",
  "7-0.11",
  "7-0.12",
  "7-0.13",
  9,
  "9-0.7",
  "9-0.8",
  "9-0.9",
  "9-0.10",
  "9-0.11",
  "9-0.12",
  "9-0.13",
];

/**
 * All that clients can see of a node's data, a line of JSON for each: keys with values, flags, indexes and locks, sessions, and
 * the log's commands with their terms. Of a log that may be shortened only the end counts.
 */
export async function contentOf(
  ask: (path: string) => Promise<unknown>,
  format: Format,
  query = "",
): Promise<string> {
  const keys = (await ask(`/v1/kv/?recurse${query}`)) as object[];
  const sessions = versionOf(format) < 4 ? [] : ((await ask(`/v1/session/list?${query}`)) as object[]);
  const { log } = (await ask(`/status?log=${format === 2 ? "all" : 30}`)) as { log: object[] };
  return [...keys, ...sessions, ...log].map((item) => `${JSON.stringify(item)}\n`).join("");
}

/**
 * Returns the keys of `content` as they are after a restore. A restore ends all sessions, which modifies their locked keys and
 * removes the expiries of those keys.
 */
export function restoredKeys(content: string, newIndex: unknown): object[] {
  const rows = content.split("\n").filter((line) => line.startsWith('{"Key"'));
  return rows.map((line) => {
    const { Session, ...row } = JSON.parse(line);
    const { ExpiresAt: _, ...released } = row;
    return Session === undefined ? row : { ...released, ModifyIndex: newIndex };
  });
}
