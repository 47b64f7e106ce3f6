import type { VNode } from "preact";
import type { SeenLock, SeenLocks } from "../../shared/http/observe/observe-reply.ts";
import { shortened } from "../words.ts";

/** Keys of the client: the second key of each lock (shared/client/held-lock.ts), and the receipts of updates. */
const SECOND_KEY = /^\.raft-lite\/locks\//;
const RECEIPT = /^\.raft-lite\/receipts\//;

export function Locks({ locks }: { readonly locks: SeenLocks }): VNode | null {
  const named = locks.shown
    .filter(({ key }) => !RECEIPT.test(key))
    .map((lock) => ({ ...lock, key: lock.key.replace(SECOND_KEY, "") }));
  const rows = new Map(named.map((lock) => [`${lock.session} ${lock.key}`, lock]));
  if (rows.size === 0) return null;
  return (
    <section class="locks" aria-labelledby="locks">
      <h2 id="locks">Locks</h2>
      <table>
        <thead>
          <tr>
            <th>Lock</th>
            <th>Holder</th>
            <th>Until</th>
          </tr>
        </thead>
        <tbody>
          {[...rows].map(([id, lock]) => (
            <tr key={id}>
              <td>
                <code>{shortened(lock.key, 80)}</code>
              </td>
              <td title={`Session ${lock.session}`}>
                {lock.isDelayed && "lost by "}
                {lock.holder || `session ${lock.session.slice(0, 8)}`}
              </td>
              <td>{untilText(lock)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {locks.hasMore && <p class="note">There are more locks.</p>}
    </section>
  );
}

function untilText({ leftMs, isDelayed }: SeenLock): string {
  if (leftMs === "unlimited") return "it is released";
  if (leftMs === null) return "–";
  const seconds = Math.ceil(leftMs / 1000);
  const left = seconds < 120 ? `${seconds} s` : `${Math.ceil(seconds / 60)} min`;
  return isDelayed ? `free in ${left}` : `${left} from now, unless renewed`;
}
