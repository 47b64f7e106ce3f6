export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly (string | number)[])[];
}

export function printTable(table: Table): void {
  console.log(`${markdownTable(table)}\n`);
}

export function markdownTable({ title, head, rows }: Table): string {
  return `**${title}**\n\n${[markdownHead(head), ...rows.map(markdownRow)].join("\n")}`;
}

/** Omits the columns that have only dashes. */
export function withoutEmptyColumns({ title, head, rows }: Table): Table {
  const hasFigures = (_: unknown, at: number): boolean => rows.some((row) => row[at] !== "–");
  return { title, head: head.filter(hasFigures), rows: rows.map((row) => row.filter(hasFigures)) };
}

export function markdownHead(names: readonly string[]): string {
  return `${markdownRow(names)}\n${markdownRow(names.map(() => "---"))}`;
}

export function markdownRow(cells: readonly (string | number)[]): string {
  return `| ${cells.join(" | ")} |`;
}
