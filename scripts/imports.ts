import { parseSync, Visitor } from "oxc-parser";

export interface Import {
  /** The module specifier as written, or undefined for an `import()` of a computed name. */
  readonly specifier: string | undefined;
  readonly typeOnly: boolean;
  readonly line: number;
  /** Where the specifier ends, its closing quote included. */
  readonly end: number;
}

/** All imports and re-exports of a file, and `import("…").Type` within types, in the order of the text. */
export function importsOf(file: string, source: string): Import[] {
  const { program, errors } = parseSync(file, source);
  if (errors[0] !== undefined) throw new SyntaxError(`${file}: ${errors[0].message}`);
  const found: Import[] = [];
  const add = (node: { start: number }, from: { end: number; value?: unknown }, typeOnly: boolean) => {
    const specifier = typeof from.value === "string" ? from.value : undefined;
    const line = source.slice(0, node.start).split("\n").length;
    found.push({ specifier, typeOnly, line, end: from.end });
  };

  new Visitor({
    ImportDeclaration: (node) => add(node, node.source, node.importKind === "type"),
    ExportAllDeclaration: (node) => add(node, node.source, node.exportKind === "type"),
    ExportNamedDeclaration: (node) => {
      if (node.source) add(node, node.source, node.exportKind === "type");
    },
    ImportExpression: (node) => add(node, node.source, false),
    TSImportType: (node) => add(node, node.source, true),
  }).visit(program);
  return found;
}
