let decoder: InstanceType<typeof TextDecoder> | undefined;

/** Parses JSON from text or bytes. Returns undefined if the input is invalid. */
export function parseJson(json: string | Uint8Array): unknown {
  decoder ??= new TextDecoder("utf-8", { fatal: true });
  try {
    return JSON.parse(typeof json === "string" ? json : decoder.decode(json));
  } catch {
    return undefined;
  }
}

/** Like `parseJson`, but a field named "flags", in any letter case, becomes a bigint if it exceeds 2^53-1. */
export function parseWithFlags(json: string | Uint8Array): unknown {
  decoder ??= new TextDecoder("utf-8", { fatal: true });
  try {
    const text = typeof json === "string" ? json : decoder.decode(json);
    // Use the reviver only if the text has a large `flags` value, because it makes parsing several times as slow.
    return /flags"\s*:\s*\d{16}/i.test(text) ? JSON.parse(text, reviveFlags) : JSON.parse(text);
  } catch {
    return undefined;
  }
}

function reviveFlags(
  name: string,
  value: unknown,
  { source = "" }: { readonly source?: string } = {},
): unknown {
  const isWide = !Number.isSafeInteger(value) && /^\d{16,20}$/.test(source) && name.toLowerCase() === "flags";
  return isWide ? BigInt(source) : value;
}

/** Returns `value` if it is a JavaScript object, and `{}` otherwise. */
export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
