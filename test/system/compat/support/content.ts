/**
 * The stored versions that releases have written: 2 by commit 6143ac1; 3 and 4 by 6b8edf9; 5 to 7 by b6b6f25; 7 also by
 * c6d1566b, cdc629a4, b603a5b0, ce0712b0, ad2534f6, 11843636 and 9ba31c63. The last five write 9 once a key has had an expiry.
 */
export const FORMATS = [
  2,
  3,
  4,
  5,
  6,
  7,
  "7-c6d1566b",
  "7-cdc629a4",
  "7-b603a5b0",
  "7-ce0712b0",
  "7-ad2534f6",
  "7-11843636",
  "7-9ba31c63",
  9,
  "9-ce0712b0",
  "9-ad2534f6",
  "9-11843636",
  "9-9ba31c63",
] as const;
export type Format = (typeof FORMATS)[number];

/** Only `defineObject` uses format 8, so these fixtures hold no key-value store. Commit c6d1566b wrote the first. */
export const OBJECT_FORMATS = [
  8,
  "8-cdc629a4",
  "8-b603a5b0",
  "8-ce0712b0",
  "8-ad2534f6",
  "8-11843636",
  "8-9ba31c63",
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
  "7-c6d1566b",
  "7-cdc629a4",
  "7-b603a5b0",
  "7-ce0712b0",
  "7-ad2534f6",
  "7-11843636",
  "7-9ba31c63",
  9,
  "9-ce0712b0",
  "9-ad2534f6",
  "9-11843636",
  "9-9ba31c63",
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
