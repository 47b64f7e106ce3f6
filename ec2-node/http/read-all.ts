/** The size limit of a reply. The `/status` of a long log is far shorter, so a longer reply does not come from a node. */
const MAX_REPLY_BYTES = 64 * 2 ** 20;

export async function readAll(response: AsyncIterable<Buffer>): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of response) {
    size += chunk.length;
    if (size > MAX_REPLY_BYTES) throw new Error("the reply is too long");
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
