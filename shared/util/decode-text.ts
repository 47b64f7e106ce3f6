const UTF8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Returns the encoding that a byte order mark names, or else UTF-8. PowerShell's `>` writes UTF-16 with a mark. Importing this
 * function from `@exodus/bytes` would cost each program 15 ms of CPU time at its start.
 */
export function encodingOf({ 0: first, 1: second }: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}

/** Decodes a user's text, and strips its byte order mark. Returns null if the bytes are invalid in their encoding. */
export function decodeText(bytes: Uint8Array): string | null {
  const encoding = encodingOf(bytes);
  return decode(bytes, encoding === "utf-8" ? UTF8 : new TextDecoder(encoding, { fatal: true }));
}

/** Decodes strict UTF-8, for machine-generated text. Returns null if the bytes are invalid. */
export function decodeUtf8(bytes: Uint8Array): string | null {
  return decode(bytes, UTF8);
}

function decode(bytes: Uint8Array, by: TextDecoder): string | null {
  try {
    return by.decode(bytes);
  } catch {
    return null;
  }
}
