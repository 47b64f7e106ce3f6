import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "rolldown";

/** `npm run build:page`: makes one HTML text of page/, as a module that both hosts import. git does not keep that module. */

const ROOT = join(import.meta.dirname, "..");
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const hashOf = (text: string): string => `'sha256-${createHash("sha256").update(text).digest("base64")}'`;

const { output } = await build({
  cwd: ROOT,
  input: "page/main.tsx",
  platform: "browser",
  tsconfig: false,
  transform: { jsx: { runtime: "automatic", importSource: "preact" }, target: "es2022" },
  write: false,
  output: { format: "iife", minify: true },
});
const script = output[0].code.replaceAll("</script", "<\\/script");
const style = ["base", "picture", "logs", "side"]
  .map((name) => read(`page/styles/${name}.css`))
  .join("")
  .replace(/\/\*.*?\*\//gs, "")
  .replace(/\s+/g, " ");
// Nothing but this script runs, and nothing is loaded. The addresses of the other nodes are not known here.
const policy = `default-src 'none'; script-src ${hashOf(script)}; style-src ${hashOf(style)}; img-src data:; connect-src *; base-uri 'none'; form-action 'none'`;

const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="content-security-policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Raft Lite</title>
<link rel="icon" href="data:,">
<style>${style}</style>
<body>
<noscript>This page needs JavaScript. GET /status tells the same as JSON.</noscript>
<div id="page"></div>
<script>${script}</script>
<!-- The script contains Preact. ${read("node_modules/preact/LICENSE")} -->
`;
const file = join(ROOT, "shared/http/page-html.ts");
const text = `/** Made of page/ by scripts/build-page.ts. */\nexport const PAGE_HTML: string = ${JSON.stringify(html)};\n`;
// A node that starts meanwhile must not find half a file.
if (!existsSync(file) || readFileSync(file, "utf8") !== text) writeFileSync(file, text);
