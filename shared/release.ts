/** The version in package.json, which a Worker cannot read. A test keeps the two the same. */
export const RELEASE = "0.1.0";
