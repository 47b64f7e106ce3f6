/** Returns a count with its noun, such as "1 key" or "3 keys". */
export function plural(count: number, one: string, many = `${one}s`): string {
  return `${count} ${count === 1 ? one : many}`;
}
