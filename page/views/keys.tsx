import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { KeyPreview, KeySearchItem } from "../../shared/http/observe/observe-reply.ts";
import { keyText } from "../keys/escapes.ts";
import { goTo, hrefOf } from "../keys/place.ts";
import type { Watcher } from "../watcher.ts";
import { shortened } from "../words.ts";
import { ListNote } from "./list-end.tsx";
import { useList } from "./use-list.ts";

/** Shows the first few keys beside the logs. Editing happens in the Keys tab. */
export function Keys({ watcher }: { readonly watcher: Watcher }): VNode {
  const [search, setSearch] = useState("");
  const list = useList<KeySearchItem>(watcher, { route: "keys", parameters: { search } });
  return (
    <section class="keys" aria-labelledby="keys">
      <h2 id="keys">Keys and values</h2>
      <SearchBox search={search} onSearch={setSearch} />
      <table>
        <thead>
          <tr>
            <th>Key</th>
            <th>Value</th>
            <td />
          </tr>
        </thead>
        <tbody>
          {list.items
            .filter((row) => row !== "more")
            .map((row) => (
              <tr key={row.key}>
                <td>
                  <code>{keyText(row.key)}</code>
                </td>
                <ValueCell row={row} length={80} />
                <EditCell name={row.key} onEdit={() => goTo({ key: row.key, search })} />
              </tr>
            ))}
        </tbody>
      </table>
      <ListNote list={list} empty={search === "" ? "No keys yet." : "No key matches."} />
      {list.items.includes("more") && (
        <p class="note">
          There are more keys. <a href={hrefOf({ search })}>Show all</a>
        </p>
      )}
    </section>
  );
}

export function SearchBox({
  search,
  onSearch,
}: {
  readonly search: string;
  readonly onSearch: (search: string) => void;
}): VNode {
  return (
    <input
      type="search"
      aria-label="Search keys"
      placeholder="Search all keys"
      autocapitalize="off"
      spellcheck={false}
      value={search}
      onInput={(event) => onSearch(event.currentTarget.value)}
    />
  );
}

export function ValueCell({ row, length }: { readonly row: KeyPreview; readonly length: number }): VNode {
  return <td>{row.value ? <code>{shortened(row.value, length)}</code> : <i>{row.bytes} bytes</i>}</td>;
}

export function EditCell({ name, onEdit }: { readonly name: string; readonly onEdit: () => void }): VNode {
  return (
    <td>
      <button type="button" class="link" aria-label={`Edit ${keyText(name)}`} onClick={onEdit}>
        Edit
      </button>
    </td>
  );
}
