/** The navigation state of the Keys tab. It is kept in the URL's fragment, so every key, folder and page has a link. */
export interface Place {
  /** The key prefix that is shown as a folder. It ends with a slash, or is empty for the root. */
  readonly folder: string;
  /** The search text. Unless it is empty, the list shows matches among all keys instead of the folder. */
  readonly search: string;
  /** The cursor of the list's page; empty for the first page. */
  readonly after: string;
  /** The key that is open in the editor. An empty string means a new key, and null means that the editor is closed. */
  readonly key: string | null;
}

export const CLUSTER_HREF = "#/";
const KEYS_HREF = "#/keys";

/** Parses a URL fragment. Returns null if it belongs to the Cluster tab. */
export function placeOf(hash: string): Place | null {
  if (hash !== KEYS_HREF && !hash.startsWith(`${KEYS_HREF}?`)) return null;
  const query = new URLSearchParams(hash.slice(KEYS_HREF.length));
  const key = query.get("key");
  return {
    folder: query.get("folder") ?? folderOf(key),
    search: query.get("search") ?? "",
    after: query.get("after") ?? "",
    key,
  };
}

export function hrefOf({ key = null, folder = folderOf(key), search, after }: Partial<Place>): string {
  const query = new URLSearchParams({
    ...(folder !== folderOf(key) && { folder }),
    ...(search && { search }),
    ...(after && { after }),
    ...(key !== null && { key }),
  });
  const text = String(query).replaceAll("%2F", "/");
  return text === "" ? KEYS_HREF : `${KEYS_HREF}?${text}`;
}

export function goTo(place: Partial<Place>): void {
  location.hash = hrefOf(place);
}

export function folderOf(key: string | null): string {
  return key?.slice(0, key.lastIndexOf("/") + 1) ?? "";
}
