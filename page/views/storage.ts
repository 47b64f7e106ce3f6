/** Returns the result of `use`, or null if the browser blocks the storage that it uses, as it does when it blocks cookies. */
export function withStorage<Result>(use: () => Result): Result | null {
  try {
    return use();
  } catch {
    return null;
  }
}
