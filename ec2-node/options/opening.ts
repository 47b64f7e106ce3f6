/** The options by which the owner of a node without tokens can open it, as they were given. */
interface Opening {
  readonly host?: string | undefined;
  readonly noAuth?: boolean | undefined;
}

/**
 * Whether the options open a node to everyone who reaches it, unless it has tokens. A `host` that names one address does not,
 * because people choose a private address in order to expose less.
 */
export function isOpened({ host, noAuth }: Opening): boolean {
  return noAuth === true || host === "0.0.0.0" || host === "::" || host === "[::]";
}
