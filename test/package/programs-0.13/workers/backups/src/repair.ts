// src/repair.ts
import { shows } from "./shows.ts";

export async function repair(damagedAt: Date) {
  const { from, undo } = await shows.restore("friday", { before: damagedAt });
  console.log(from, undo); // friday/2027-01-04T08:12:40.118Z friday/2027-01-04T09:30:02.530Z/undo
  return undo;
}

export async function undoRepair(undo: string) {
  await shows.restore("friday", { key: undo });
}
