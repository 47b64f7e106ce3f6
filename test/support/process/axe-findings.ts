import axe from "axe-core";
import type { ClusterPage } from "./cluster-page.ts";

/** Returns the page's axe accessibility violations, with the affected elements. */
export async function axeFindings({ page }: ClusterPage): Promise<string[]> {
  if (await page.evaluate(`typeof axe === "undefined"`)) await page.evaluate(axe.source);
  return await page.evaluate(
    `axe.run().then(({ violations }) => violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => id + ": " + html)))`,
  );
}
