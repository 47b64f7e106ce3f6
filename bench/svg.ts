/** What the plots share. */

export const INK = "#222";
export const FAINT = "#999";

export function text(x: number, y: number, attributes: string, content: string): string {
  return `<text x="${round(x)}" y="${y}" ${attributes}>${xml(content)}</text>`;
}

export function round(value: number): number {
  return Math.round(value * 10) / 10;
}

export function xml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
}
