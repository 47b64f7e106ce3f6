import { expect } from "vitest";
import { until } from "../until.ts";
import { call } from "./http.ts";

/** Waits until the node at `url` lists exactly these voters. `ids` is sorted. */
export async function untilVoters(url: string, ids: readonly string[]): Promise<void> {
  await until(`${ids} are voters`, async () => {
    const { status, text } = await call(`${url}/v1/members`);
    expect(status, text).toBe(200);
    const members = JSON.parse(text) as readonly { id: string; role: string }[];
    expect(members.flatMap(({ id, role }) => (role === "voter" ? [id] : [])).sort()).toEqual(ids);
    return true;
  });
}
