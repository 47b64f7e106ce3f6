import { posix } from "node:path";
import { parseSync } from "oxc-parser";

/**
 * Finds the error codes in source files by following values, so that no name of a file, class or helper matters.
 *
 * A code ends up in a property named `code`, in the header `raft-code`, or in `refused` of a state machine's refusal. From each
 * such place the reader goes backwards: through conditions, variables and labelled tuples to a string, or to a parameter, and from
 * there to every call of that function. A value that is read from another `code` was made elsewhere. All else is `unreadable`.
 */
export interface FoundCodes {
  /** Each code, with the places where it is made as `file:line`. */
  readonly codes: Map<string, string[]>;
  /** Places where a code is made in a way that this reader does not know, as `file:line: text`. */
  readonly unreadable: string[];
}

// biome-ignore lint/suspicious/noExplicitAny: the syntax tree has some 200 kinds of nodes, which `type` tells apart
type Syntax = Record<string, any>;

const PROPERTIES = ["code", "raft-code"];

/** For an expression that cannot be followed, by its text: the codes that it makes, given the text of its file. */
export type Explained = ReadonlyMap<string, (source: string) => readonly string[]>;

/** `sources` has the text of each file by its path, with forward slashes. */
export function findCodes(
  sources: ReadonlyMap<string, string>,
  explained: Explained = new Map(),
): FoundCodes {
  const parsed = new Map<string, Syntax[]>();
  const found: FoundCodes = { codes: new Map(), unreadable: [] };
  const followed = new Set<string>();

  function nodesOf(file: string): Syntax[] {
    if (!parsed.has(file)) parsed.set(file, flatten(parseSync(file, sources.get(file)!).program, null, file));
    return parsed.get(file)!;
  }

  /** Parsing takes most of the time, so only the files that contain `text` are searched. */
  function search(text: string, matches: (node: Syntax) => boolean): Syntax[] {
    return [...sources].flatMap(([file, source]) =>
      source.includes(text) ? nodesOf(file).filter(matches) : [],
    );
  }

  const placeOf = ({ file, start }: Syntax): string =>
    `${file}:${sources.get(file)!.slice(0, start).split("\n").length}`;

  const textOf = ({ file, start, end }: Syntax): string => sources.get(file)!.slice(start, end);

  function add(code: string, node: Syntax): void {
    found.codes.set(code, [...(found.codes.get(code) ?? []), placeOf(node)]);
  }

  function giveUp(node: Syntax): void {
    const explain = explained.get(textOf(node));
    if (explain === undefined) found.unreadable.push(`${placeOf(node)}: ${textOf(node)}`);
    else for (const code of explain(sources.get(node.file)!)) add(code, node);
  }

  /** `prefix`: the text before the value, where that stands in a template. */
  function follow(node: Syntax, prefix = ""): void {
    const key = `${node.file} ${node.start} ${node.end} ${prefix}`;
    // A function is no code: it stands there to check one.
    if (followed.has(key) || node.params) return;
    followed.add(key);
    if (node.type === "Literal" && typeof node.value === "string") add(prefix + node.value, node);
    else if (isPrefixed(node) && !explained.has(textOf(node)))
      follow(node.expressions[0], prefix + node.quasis[0].value.cooked);
    else if (!isPassedOn(node)) {
      const origins = originsOf(node);
      if (origins.length === 0) giveUp(node);
      for (const origin of origins) follow(origin, prefix);
    }
  }

  /** The expressions that the value of `node` comes from; none where that is not known. */
  function originsOf(node: Syntax): Syntax[] {
    if (node.type === "ConditionalExpression") return [node.consequent, node.alternate];
    if (node.type === "LogicalExpression") return [node.left, node.right];
    if (node.type === "Identifier") return valuesOf(declarationOf(node));
    // Parentheses, `as`, `!` and `?.`
    return node.expression?.type ? [node.expression] : [];
  }

  /** The values that a declared name gets. A pattern stands for itself where its source is not known. */
  function valuesOf(name: Syntax | undefined): Syntax[] {
    if (name === undefined) return [];
    const owner = name.parent;
    if (owner.type === "AssignmentPattern") return [owner.right, ...valuesOf(owner)];
    if (owner.type === "ImportSpecifier") return exportedConstants(owner);
    if (owner.type === "Property") return nameOf(owner.key) === "code" ? [owner] : [];
    if (owner.params?.includes(name)) return argumentsOf(owner, owner.params.indexOf(name));
    if (owner.type === "ArrayPattern") {
      const members = tupleMembers(name.file, owner.elements.indexOf(name));
      return members.length > 0 ? members : [owner];
    }
    if (owner.type !== "VariableDeclarator" || !owner.init) return [];
    const assignments = usesOf(name).filter(
      (use) => use.parent.type === "AssignmentExpression" && use.parent.left === use,
    );
    return [owner.init, ...assignments.map(({ parent }) => parent.right)];
  }

  function exportedConstants(specifier: Syntax): Syntax[] {
    const file = importedFile(specifier);
    return (sources.has(file) ? nodesOf(file) : [])
      .filter(
        (node) =>
          node.type === "VariableDeclarator" && node.id.name === specifier.imported.name && isExported(node),
      )
      .map(({ init }) => init);
  }

  /** What the functions of a file return at `position`, if the file has a tuple type that labels this position `code`. */
  function tupleMembers(file: string, position: number): Syntax[] {
    const own = nodesOf(file);
    if (!own.some((node) => node.elementTypes?.[position]?.label?.name === "code")) return [];
    return own
      .filter((node) => node.type === "ArrayExpression" && isReturned(node))
      .map(({ elements }) => elements[position]);
  }

  /** The arguments at `position` in all calls of a function, method or constructor. */
  function argumentsOf(callee: Syntax, position: number): Syntax[] {
    return callsOf(callee).flatMap((call) => call.arguments[position] ?? []);
  }

  function callsOf(callee: Syntax): Syntax[] {
    const { parent } = callee;
    if (parent.kind !== "constructor" && parent.key) return methodCallsOf(parent.key);
    const declared = parent.kind === "constructor" ? parent.parent.parent : callee;
    const name = declared.id ?? declared.parent.id;
    if (!name) return [];
    const importsIt = (node: Syntax): boolean =>
      node.imported?.name === name.name && importedFile(node) === name.file;
    const imports = isExported(declared) ? search(name.name, importsIt) : [];
    return [name, ...imports.map(({ local }) => local)].flatMap(usesOf).flatMap((use) => {
      const user = use.parent;
      if (user.callee === use) return [user];
      if (user.superClass === use) return superCallsOf(user);
      // A function that is handed on as a value is called where this reader cannot see it.
      if (declared === callee && (user.arguments?.includes(use) || user.value === use || user.init === use))
        giveUp(use);
      return [];
    });
  }

  function usesOf(name: Syntax): Syntax[] {
    return nodesOf(name.file).filter((node) => node.name === name.name && declarationOf(node) === name);
  }

  function methodCallsOf(key: Syntax): Syntax[] {
    const calls = ({ callee }: Syntax): boolean =>
      callee?.property?.name === key.name && callee.property.type === key.type;
    return key.type === "PrivateIdentifier" ? nodesOf(key.file).filter(calls) : search(`.${key.name}`, calls);
  }

  function superCallsOf(subclass: Syntax): Syntax[] {
    const own = nodesOf(subclass.file).filter(
      ({ callee, start }) => callee?.type === "Super" && start > subclass.start && start < subclass.end,
    );
    if (own.length === 0) giveUp(subclass.superClass);
    return own;
  }

  for (const place of ["code", "refused"].flatMap((text) => search(text, holdsCode)))
    follow(place.value ?? place.right);
  return found;
}

/** A node and all below it. Each gets its `parent` and its `file`. */
function flatten(node: Syntax, parent: Syntax | null, file: string, all: Syntax[] = []): Syntax[] {
  for (const value of Object.values(node)) {
    if (Array.isArray(value)) for (const child of value) child?.type && flatten(child, node, file, all);
    else if (value?.type) flatten(value, node, file, all);
  }
  all.push(Object.assign(node, { parent, file }));
  return all;
}

function nameOf(key: Syntax): string {
  return key.name ?? key.value;
}

function importedFile({ file, parent }: Syntax): string {
  return posix.join(posix.dirname(file), parent.source.value);
}

/** A template with one value, at its end. */
function isPrefixed({ type, expressions, quasis }: Syntax): boolean {
  return type === "TemplateLiteral" && expressions.length === 1 && quasis[1].value.cooked === "";
}

/** `{ code: VALUE }`, a field `code = VALUE` of a class, `object.code = VALUE`, or `{ refused: VALUE, status }`. */
function holdsCode(node: Syntax): boolean {
  if (node.type === "AssignmentExpression") return node.left.property?.name === "code";
  const isProperty = node.parent?.type === "ObjectExpression" || node.type === "PropertyDefinition";
  if (!isProperty || !node.value) return false;
  const hasStatus = () => node.parent.properties?.some(({ key }: Syntax) => key?.name === "status");
  return PROPERTIES.includes(nameOf(node.key)) || (nameOf(node.key) === "refused" && hasStatus());
}

/** Of a function or class, also where it is the value of a constant. */
function isExported({ parent }: Syntax): boolean {
  return (
    parent.type === "ExportNamedDeclaration" || (/^VariableDeclara/.test(parent.type) && isExported(parent))
  );
}

function isReturned({ parent }: Syntax): boolean {
  return parent.type === "ReturnStatement" || (parent.type === "ConditionalExpression" && isReturned(parent));
}

/** `error.code`, `const { code } = error`, or a call such as `headers.get("raft-code")`. */
function isPassedOn(node: Syntax): boolean {
  if (node.type === "MemberExpression") return !node.computed && node.property.name === "code";
  return (
    node.type === "Property" ||
    (node.type === "CallExpression" && PROPERTIES.includes(node.arguments[0]?.value))
  );
}

/** The identifier that declares `use`, in the nearest scope that has one. */
function declarationOf(use: Syntax): Syntax | undefined {
  for (let scope = use.parent; scope !== null; scope = scope.parent) {
    const statements = Array.isArray(scope.body) ? scope.body : [];
    const declaring = [scope.params, scope.param, scope.init, scope.left, statements].flat();
    const isScope = scope.params || scope.param || /^For|^Program|^Block/.test(scope.type);
    const name = isScope && declaring.flatMap(namesIn).find(({ name }) => name === use.name);
    if (name) return name;
  }
  return undefined;
}

/** The identifiers that a statement or a pattern declares. */
function namesIn(node: Syntax | null | undefined): Syntax[] {
  if (!node) return [];
  if (node.type === "Identifier") return [node];
  const { declaration, declarations, id, local, properties, elements } = node;
  const parts = [declaration, declarations, id, local, properties, elements];
  if (node.type === "ImportDeclaration") parts.push(node.specifiers);
  if (node.type === "Property") parts.push(node.value);
  if (node.type === "AssignmentPattern") parts.push(node.left);
  if (node.type === "RestElement") parts.push(node.argument);
  return parts.flat().flatMap(namesIn);
}
