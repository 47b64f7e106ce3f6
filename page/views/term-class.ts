/** The class that gives an element the colour of a term. Four colours take turns; term 0 has none. */
export function termClass(term: number): string {
  return term === 0 ? "no-term" : `term-${((term - 1) % 4) + 1}`;
}
