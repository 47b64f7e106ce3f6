const UTF8 = decoder("utf-8");
/** The UTF-16 encodings, by their byte-order marks. PowerShell uses UTF-16 when its output goes to a file. */
const UTF16 = [
  { mark: [0xff, 0xfe], name: "utf-16le" },
  { mark: [0xfe, 0xff], name: "utf-16be" },
] as const;

/**
 * Decodes user-supplied text, and strips its byte-order mark. Accepts UTF-8, or UTF-16 with a byte-order mark; returns null
 * for anything else.
 */
export function decodeText(bytes: Uint8Array): string | null {
  // A byte-order mark alone does not count as text.
  const utf16 = bytes.length > 2 && UTF16.find(({ mark }) => mark[0] === bytes[0] && mark[1] === bytes[1]);
  return decode(bytes, utf16 ? decoder(utf16.name) : UTF8);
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

function decoder(encoding: string): TextDecoder {
  return new TextDecoder(encoding, { fatal: true });
}
