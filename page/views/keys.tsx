import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { KeyPreview, KeySearchItem } from "../../shared/http/observe/observe-reply.ts";
import { changeKey } from "../actions.ts";
import { get } from "../requests.ts";
import type { LiveNode } from "../seen-node.ts";
import type { Watcher } from "../watcher.ts";
import { shortened } from "../words.ts";

/** A list costs a busy node milliseconds. So after this many changes it is read only every few seconds. */
const MANY_CHANGES = 200;
const BUSY_EVERY_MS = 3000;

export function Keys({ watcher }: { readonly watcher: Watcher }): VNode {
  const [search, setSearch] = useState("");
  const [opened, open] = useState<KeyPreview | null>(null);
  const searchBox = useRef<HTMLInputElement>(null);
  const [node] = watcher.reached;
  const found = useKeys(node, search);
  const close = () => {
    open(null);
    searchBox.current?.focus();
  };
  return (
    <section class="keys" aria-labelledby="keys">
      <h2 id="keys">Keys and values</h2>
      <input
        ref={searchBox}
        type="search"
        aria-label="Search keys"
        placeholder="Search"
        maxLength={170}
        value={search}
        onInput={(event) => setSearch(event.currentTarget.value)}
      />
      {opened && (
        <Editor key={`${opened.modifyIndex} ${opened.key}`} node={node} read={opened} close={close} />
      )}
      <table>
        <thead>
          <tr>
            <th>Key</th>
            <th>Value</th>
            <td />
          </tr>
        </thead>
        <tbody>
          {found
            ?.filter((row) => row !== "more")
            .map((row) => (
              <tr key={row.key}>
                <td>
                  <code>{row.key}</code>
                </td>
                <td>{row.value ? <code>{shortened(row.value, 80)}</code> : <i>{row.bytes} bytes</i>}</td>
                <td>
                  <button type="button" class="link" aria-label={`Edit ${row.key}`} onClick={() => open(row)}>
                    Edit
                  </button>
                </td>
              </tr>
            ))}
        </tbody>
      </table>
      {found?.length === 0 && <p class="note">{search === "" ? "No keys yet." : "No key matches."}</p>}
      {found?.includes("more") && <p class="note">There are more keys. Type how a key begins to find it.</p>}
    </section>
  );
}

/** Asks again when the search or the store has changed, one request at a time. null: no answer yet. */
function useKeys(node: LiveNode | undefined, search: string): readonly KeySearchItem[] | null {
  const [found, setFound] = useState<readonly KeySearchItem[] | null>(null);
  const last = useRef({ search, index: -1, at: 0, isOpen: false }).current;
  useEffect(() => {
    const index = node?.report.keysIndex;
    if (node === undefined || index === undefined || last.isOpen || document.hidden) return;
    const isBusy = Math.abs(index - last.index) > MANY_CHANGES && Date.now() - last.at < BUSY_EVERY_MS;
    if (search === last.search && (index === last.index || isBusy)) return;
    last.isOpen = true;
    void get<KeySearchItem[]>(`${node.url}/v1/observe/keys?${new URLSearchParams({ search })}`).then(
      (answer) => {
        last.isOpen = false;
        if (!answer.ok) return;
        Object.assign(last, { search, index, at: Date.now() });
        setFound(answer.body);
      },
    );
  });
  return found;
}

interface EditorProps {
  readonly node: LiveNode | undefined;
  readonly read: KeyPreview;
  readonly close: () => void;
}

function Editor({ node, read, close }: EditorProps): VNode {
  const [value, setValue] = useState(read.value);
  const [note, setNote] = useState(
    `It is changed only if it is still as you see it (ModifyIndex ${read.modifyIndex}).`,
  );
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => form.current?.querySelector<HTMLElement>("textarea, button")?.focus(), []);
  const change = async (to: string | null) => {
    const refusal = await changeKey(node, read, to);
    if (refusal === null) close();
    else setNote(refusal);
  };
  const save = (event: Event) => {
    event.preventDefault();
    if (value !== null) void change(value);
  };
  return (
    <form class="editor" ref={form} onSubmit={save}>
      {value === null ? (
        <p>
          The value of <code>{read.key}</code> is no text, or too long to edit here.
        </p>
      ) : (
        <label>
          Value of <code>{read.key}</code>
          <textarea value={value} onInput={(event) => setValue(event.currentTarget.value)} />
        </label>
      )}
      <div class="row">
        {value !== null && (
          <button type="submit" class="main">
            Save
          </button>
        )}
        <button type="button" class="link" onClick={close}>
          Cancel
        </button>
        <button type="button" class="link" onClick={() => change(null)}>
          Delete
        </button>
      </div>
      <p class="note" role="status">
        {note}
      </p>
    </form>
  );
}
