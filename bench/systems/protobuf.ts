/** The subset of the Protocol Buffers encoding that etcd's messages need. */

const VARINT = 0;
const BYTES = 2;
/** The length of a fixed-size field, by wire type. */
const FIXED_BYTES: Readonly<Record<number, number>> = { 1: 8, 5: 4 };

/** Encodes a field that holds text, bytes or a nested message. A message is the concatenation of its encoded fields. */
export function bytesField(number: number, value: string | Buffer): Buffer {
  const bytes = typeof value === "string" ? Buffer.from(value) : value;
  return Buffer.concat([Buffer.from([...varint(8 * number + BYTES), ...varint(bytes.length)]), bytes]);
}

/** A field that holds a whole number of up to 64 bits. */
export function numberField(number: number, value: number | bigint): Buffer {
  return Buffer.from([...varint(8 * number + VARINT), ...varint(value)]);
}

function varint(value: number | bigint): number[] {
  return value < 0x80
    ? [Number(value)]
    : [0x80 | Number(BigInt(value) & 0x7fn), ...varint(BigInt(value) >> 7n)];
}

/**
 * Decodes a message into a map from field number to value. A repeated field keeps its last value. Throws if the message is
 * malformed.
 */
export function fieldsOf(message: Buffer): Map<number, bigint | Buffer> {
  let at = 0;
  const take = (length: number): Buffer => {
    if (at + length > message.length) throw new Error("a protobuf message is truncated");
    at += length;
    return message.subarray(at - length, at);
  };
  const takeVarint = (): bigint => {
    const byte = take(1)[0]!;
    return byte < 0x80 ? BigInt(byte) : BigInt(byte & 0x7f) | (takeVarint() << 7n);
  };
  const fields = new Map<number, bigint | Buffer>();
  while (at < message.length) {
    const tag = Number(takeVarint());
    const [number, type] = [tag >>> 3, tag & 7];
    if (type === VARINT) fields.set(number, takeVarint());
    else if (type === BYTES) fields.set(number, take(Number(takeVarint())));
    else if (type in FIXED_BYTES) fields.set(number, take(FIXED_BYTES[type]!));
    else throw new Error(`a protobuf message has the unknown wire type ${type}`);
  }
  return fields;
}
