/** The base style of the lab's pages. Its colors, type and panels are those of the web UI (page/styles/base.css). */
export const BASE_STYLE = `
:root { --paper: #f3f4f8; --sheet: #fff; --ink: #171c2b; --soft: #535c70; --line: #dcdfe8; --accent: #3d46c4; --healthy: #dcf5e3; --healthy-line: #17803d; --warning: #ffd98a; --warning-line: #b87400; --alarm: #b3261e; }
html { background: var(--paper); color: var(--ink); font: 15px/1.5 system-ui, sans-serif; }
body { margin: 20px auto; padding: 16px 24px; border: 1px solid var(--line); border-radius: 10px; background: var(--sheet); }
h1 { margin: 0; font-size: 22px; }
h2 { margin: 32px 0 0; padding-top: 12px; border-top: 1px solid var(--line); font-size: 18px; break-after: avoid; }
h3 { margin: 20px 0 0; font-size: 15px; break-after: avoid; }
p { margin: 8px 0; overflow-wrap: anywhere; }
a { color: var(--accent); }
table { margin: 12px 0; border-collapse: collapse; font-size: 14px; text-align: left; }
th { color: var(--soft); font-weight: 400; }
th, td { padding: 4px 16px 4px 0; border-bottom: 1px solid var(--line); vertical-align: top; }
tr { break-inside: avoid; }
@media print, (max-width: 920px) { html { background: none; } body { margin: 0; border: 0; } }
@media print { body { padding: 0; } }
@media screen and (max-width: 920px) { body { padding: 12px; } }
`;
