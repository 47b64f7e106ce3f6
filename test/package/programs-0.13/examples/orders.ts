import type { DurableStorage, LogEntry, StateMachine } from "raft-lite";

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS customers (name TEXT PRIMARY KEY, spent REAL NOT NULL DEFAULT 0);
  CREATE TABLE IF NOT EXISTS orders (
    id INTEGER PRIMARY KEY, customer TEXT NOT NULL REFERENCES customers, price REAL NOT NULL);
  CREATE INDEX IF NOT EXISTS orders_by_customer ON orders (customer);
  CREATE TRIGGER IF NOT EXISTS add_spent AFTER INSERT ON orders BEGIN
    UPDATE customers SET spent = spent + new.price WHERE name = new.customer;
  END`;
const ORDER_SCHEMA = 2;

interface Order {
  readonly customer: string;
  readonly price: number;
}

/** Returns the command that places an order. Its result is the order's id, or null for an invalid order. */
export function placeOrder(order: Order) {
  return { schema: ORDER_SCHEMA, bytes: new TextEncoder().encode(JSON.stringify(order)) };
}

/** A state machine in SQL: `startNode({ …, stateMachine: new Orders() })`. */
export class Orders implements StateMachine {
  /** Listing the tables enables compaction, snapshots, backup and restore. */
  readonly stateTables = ["customers", "orders"];
  #sql!: DurableStorage["sql"];
  /** The orders that are applied and not in the tables yet, by id. */
  readonly #unwritten = new Map<number, Order>();

  open({ sql }: DurableStorage): void {
    this.#sql = sql;
    this.#unwritten.clear();
    sql.exec(SCHEMA);
  }

  apply({ index, data }: LogEntry): number | null {
    const order = data.schema === ORDER_SCHEMA ? parseOrder(data.bytes) : null;
    if (order === null) return null;
    this.#unwritten.set(index, order);
    return index;
  }

  flush(): void {
    for (const [id, { customer, price }] of this.#unwritten) {
      this.#sql.exec("INSERT OR IGNORE INTO customers (name) VALUES (?)", customer);
      this.#sql.exec("INSERT INTO orders VALUES (?, ?, ?)", id, customer, price);
    }
    this.#unwritten.clear();
  }

  describe(_schema: number, bytes: Uint8Array): string {
    return `ORDER ${new TextDecoder().decode(bytes)}`;
  }

  /** For `node.read((orders) => orders.spentBy("ada"))`. A read covers the tables and what is not flushed yet. */
  spentBy(name: string): number {
    const [row] = this.#sql.exec<{ spent: number }>("SELECT spent FROM customers WHERE name = ?", name);
    let spent = row?.spent ?? 0;
    for (const { customer, price } of this.#unwritten.values()) if (customer === name) spent += price;
    return spent;
  }
}

function parseOrder(bytes: Uint8Array): Order | null {
  try {
    const { customer, price } = JSON.parse(new TextDecoder().decode(bytes));
    return typeof customer === "string" && Number.isFinite(price) ? { customer, price } : null;
  } catch {
    return null;
  }
}
