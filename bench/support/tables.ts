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

/** If all figures of a table have the same unit, moves it from the cells to the title. */
export function withUnitInTitle(table: Table): Table {
  const unitOf = / ([^\s*]+)(?=\**$)/;
  const figures = table.rows.flatMap((row) => row.slice(1)).filter((cell) => cell !== "–");
  const [unit, ...others] = new Set(figures.map((cell) => unitOf.exec(String(cell))?.[1]));
  if (unit === undefined || others.length > 0) return table;
  const rows = table.rows.map((row) =>
    row.map((cell, at) => (at === 0 ? cell : String(cell).replace(unitOf, ""))),
  );
  return { ...table, title: `${table.title} (${unit})`, rows };
}

export function markdownHead(names: readonly string[]): string {
  return `${markdownRow(names)}\n${markdownRow(names.map(() => "---"))}`;
}

export function markdownRow(cells: readonly (string | number)[]): string {
  return `| ${cells.join(" | ")} |`;
}
