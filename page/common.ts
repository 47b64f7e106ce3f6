/** What both pages use. It is built once, because a node serves both pages (scripts/page-html.ts). */
export { Fragment, render } from "preact";
export { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
export { jsx, jsxs } from "preact/jsx-runtime";
export * from "./event-words.ts";
export * from "./shown.ts";
export * from "./views/badge.tsx";
export * from "./views/command-form.tsx";
export * from "./views/fault-button.tsx";
export * from "./views/headline.tsx";
export * from "./views/logs.tsx";
export * from "./views/page-frame.tsx";
export * from "./views/picture.tsx";
export * from "./views/primer.tsx";
export * from "./views/storage.ts";
export * from "./views/story-list.tsx";
export * from "./views/term-class.ts";
export * from "./words.ts";
