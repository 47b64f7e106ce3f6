/** Decodes padded base64 (RFC 4648, section 4). Returns null if `text` is invalid. */
export function fromBase64(text: string): Uint8Array | null {
  const padding = text.endsWith("==") ? 2 : text.endsWith("=") ? 1 : 0;
  try {
    const bytes = Uint8Array.fromBase64(text);
    // The decoder allows whitespace and missing padding. With either, the lengths do not match.
    return (bytes.length + padding) * 4 === text.length * 3 ? bytes : null;
  } catch {
    return null;
  }
}

/** Decodes a client's base64, which may have line breaks: the encoders of Ruby and of coreutils insert them. */
export function fromWrappedBase64(text: string): Uint8Array | null {
  return fromBase64(text) ?? fromBase64(text.replace(/[\r\n]/g, ""));
}
