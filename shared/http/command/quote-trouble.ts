const OF_DOCUMENTS = /[\u00ab\u00bb\u2018-\u201f]/;
const BEFORE_QUOTES = /^\s*'?\s*\{\s*\\"/;
const SINGLE_QUOTES = /^\s*\{\s*'/;
/** Begins with a quote for the shell, or with a name that has lost its own. */
const CHANGED = /^\s*(?:'|\{\s*[\w-]+\s*:)/;

/**
 * What became of the quotes of a body that is no JSON: few people type them wrong, but cmd.exe, PowerShell and PDFs
 * change them on the way. null: something else is wrong.
 */
export function quoteTrouble(text: string): string | null {
  if (OF_DOCUMENTS.test(text)) {
    return "the quotes in the body are those of a PDF or a text document: type each of them anew";
  }
  if (BEFORE_QUOTES.test(text)) {
    return "the backslashes before the quotes in the body have arrived: leave them out in this shell";
  }
  if (SINGLE_QUOTES.test(text)) return "the body has single quotes, and JSON takes double quotes";
  if (CHANGED.test(text)) {
    return (
      "the shell has changed the quotes of the body: put a backslash before each double quote in it, " +
      "and the whole between double quotes (in PowerShell: single quotes)"
    );
  }
  return null;
}
