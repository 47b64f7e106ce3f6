/** All that a page may import from Preact. It is built once, because a node serves both pages (scripts/page-html.ts). */
export { Fragment, render } from "preact";
export { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
export { jsx, jsxs } from "preact/jsx-runtime";
