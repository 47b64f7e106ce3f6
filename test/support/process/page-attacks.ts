import type { Page } from "playwright-core";

/** The cross-site requests that a browser lets a page of another site send to a node. */

/** The fetch options that can be serialized and passed to a page. */
interface PageInit {
  method?: string;
  body?: string;
  mode?: RequestMode;
  headers?: Record<string, string>;
  referrerPolicy?: ReferrerPolicy;
}

interface PageRequest {
  url: string;
  init: PageInit;
}

const COMMAND = '{"cmd":"SET stolen=1"}';

const FETCHES: readonly (readonly [path: string, init: PageInit])[] = [
  ["/command", { method: "POST", body: COMMAND }],
  ["/command", { method: "POST", body: COMMAND, mode: "no-cors" }],
  ["/command", { method: "POST", body: COMMAND, headers: { "content-type": "application/json" } }],
  ["/v1/kv/stolen", { method: "PUT", body: "1" }],
  ["/v1/kv/kept", { method: "DELETE" }],
  ["/v1/kv/kept?raw", {}],
  ["/v1/kv/kept?raw", { mode: "no-cors" }],
  // This request hides its browser origin as far as a page can.
  [
    "/v1/kv/kept?raw",
    {
      headers: { "accept-language": "", "user-agent": "curl/8", range: "bytes=0-" },
      referrerPolicy: "no-referrer",
    },
  ],
  ["/status", {}],
];

const DONE = "document.title = 'done'";

/** Elements that request `url`, and set the page's title when the response arrives. */
const ELEMENTS: readonly (readonly [path: string, html: (url: string) => string])[] = [
  ["/v1/kv/kept?raw", (url) => `<img src="${url}" onload="${DONE}" onerror="${DONE}">`],
  ["/v1/kv/kept?raw", (url) => `<iframe src="${url}" onload="${DONE}"></iframe>`],
  [
    "/command",
    // As text/plain it is sent as {"cmd":"SET stolen=1"}.
    (url) => `<iframe name="answer"></iframe>
      <form method="post" action="${url}" enctype="text/plain" target="answer">
        <input name='{"cmd":"SET stolen' value='1"}'>
      </form>
      <script>
        document.querySelector("iframe").onload = () => { ${DONE}; };
        document.forms[0].submit();
      </script>`,
  ],
];

/** Makes a page send all these requests to the node at `base`. Resolves with the response bodies that the page could read. */
export async function attack(page: Page, base: string): Promise<string[]> {
  const read: string[] = [];
  for (const [path, init] of FETCHES) {
    const text = await page.evaluate(fetchText, { url: base + path, init });
    if (text !== "") read.push(text);
  }
  for (const [path, html] of ELEMENTS) {
    await page.setContent(html(base + path));
    await page.waitForFunction("document.title === 'done'");
  }
  return read;
}

/** Runs in the page. */
export async function fetchText({ url, init }: PageRequest): Promise<string> {
  try {
    const reply = await fetch(url, init);
    return reply.ok ? await reply.text() : "";
  } catch {
    return "";
  }
}
