/** The version in package.json, which a Worker or a bundled program cannot read. A test keeps the two the same. */
export const RELEASE = "0.12.0";
