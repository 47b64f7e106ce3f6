import type { LogIndex, NodeId, Term } from "../raft/types.ts";
import { damaged, readable, rowChecksum } from "./entry-row.ts";
import type { DurableStorage, SqlStorage } from "./port.ts";

/** What a node has stored about a peer's data directory. */
export interface KnownStore {
  readonly storeId: string;
  /** The id of the peer's latest incarnation that this node has seen. */
  readonly run: string;
  /** The last committed entry that the peer is known to hold. Index and term are 0 if none is known. */
  readonly index: LogIndex;
  readonly term: Term;
}

/** What a node knew about a member when the member last responded at its usual address. A later difference suggests a move. */
export interface PeerContact {
  readonly storeId: string;
  /** Where the member responded. */
  readonly address: string;
  /** The member's address in the log, or null until it has one. */
  readonly stored: string | null;
  /** The address that the member announced. */
  readonly text: string;
  /** The IP address that the member's RPCs came from, if known. */
  readonly from?: string | undefined;
  /** Whether the member has ever announced `address` itself. */
  readonly isDirect: boolean;
  /** The incarnation that responded. Omitted if `isDirect`, because there is then no proxy to bypass. */
  readonly run?: string | undefined;
  /** Set if an earlier contact had another announcement or source address. */
  readonly hasMoved?: true | undefined;
  /** A different announcement that has arrived since. The member does not repeat it when this node restarts. */
  readonly changed?: Pick<PeerContact, "text" | "from"> | undefined;
}

/**
 * The problem of a node whose open files were deleted. It is not stored: if the database outlives the process, as when only
 * the write-ahead log was deleted, it is checked at the next start.
 */
export const DELETED_DATA = "or database was deleted or replaced while it was running";

/** All records share one small row, to minimise the writes of a Durable Object that wakes only briefly. */
const TABLE = `CREATE TABLE IF NOT EXISTS raft_peers (
  id INTEGER PRIMARY KEY CHECK (id = 1), records TEXT NOT NULL, checksum INTEGER NOT NULL)`;

interface StoredPeers {
  readonly stores: readonly KnownStore[];
  readonly problem: string | null;
  /** See `PeerRecords.out`. Earlier releases ignore this field. */
  readonly out?: readonly NodeId[];
  /** See `PeerRecords.contacts`. Earlier releases ignore this field. */
  readonly contacts?: readonly (readonly [NodeId, PeerContact])[];
  /** The node was removed from its cluster. */
  readonly isRemoved?: true;
}

/** Persistent records of the peers' data directories, and of any problem that peers have detected in this node's own directory. */
export class PeerRecords {
  /** The records of the peers' data directories, keyed by `storeId`. */
  readonly stores: Map<string, KnownStore>;
  /** The problem with this node's data, as a phrase that follows "its data directory" in messages; null if there is none. */
  problem: string | null;
  /**
   * The peers that have reported that they are quarantined: they take no part, because their storage was rolled back or
   * their log differs.
   */
  readonly out: Set<NodeId>;
  /** The last contact with each member. */
  readonly contacts: Map<NodeId, PeerContact>;
  isRemoved: boolean;
  readonly #sql: SqlStorage;

  private constructor(sql: SqlStorage, { stores, problem, out, contacts, isRemoved }: StoredPeers) {
    this.#sql = sql;
    this.stores = new Map(stores.map((known) => [known.storeId, known]));
    this.problem = problem;
    this.out = new Set(out);
    this.contacts = new Map(contacts);
    this.isRemoved = isRemoved === true;
  }

  /** Loads the records. Throws `storage-damaged` if their row is corrupt. */
  static open(storage: DurableStorage): PeerRecords {
    const { sql } = storage;
    storage.transactionSync(() => sql.exec(TABLE));
    const [row] = readable("raft_peers", "id=1", () =>
      sql.exec<{ records: string; checksum: number }>("SELECT records, checksum FROM raft_peers").toArray(),
    );
    if (row === undefined) return new PeerRecords(sql, { stores: [], problem: null });
    if (rowChecksum(row.records) !== row.checksum) {
      throw damaged("raft_peers", "id=1", "the records do not match their checksum");
    }
    return new PeerRecords(sql, JSON.parse(row.records) as StoredPeers);
  }

  /** Writes the records, in the caller's transaction. */
  save(): void {
    const records = JSON.stringify({
      stores: [...this.stores.values()],
      problem: this.problem === DELETED_DATA ? null : this.problem,
      ...(this.out.size > 0 && { out: [...this.out] }),
      ...(this.contacts.size > 0 && { contacts: [...this.contacts] }),
      ...(this.isRemoved && { isRemoved: true as const }),
    } satisfies StoredPeers);
    this.#sql.exec(
      "INSERT OR REPLACE INTO raft_peers (id, records, checksum) VALUES (1, ?, ?)",
      records,
      rowChecksum(records),
    );
  }
}
