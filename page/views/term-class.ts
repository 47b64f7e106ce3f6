/** The number of term colours: enough for the eight terms in the Raft paper's Figure 7. */
const COLOURS = 8;

/** Returns the CSS class for a term's colour. The colours repeat cyclically; term 0 has none. */
export function termClass(term: number): string {
  return term === 0 ? "no-term" : `term-${((term - 1) % COLOURS) + 1}`;
}
