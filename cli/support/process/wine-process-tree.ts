/**
 * Returns `root` and its descendants from wmic's rows of parent and process ids. An orphan keeps its parent's id even after
 * that id is reused, so a child must be younger than its parent. Wine reports no creation times, but lists the oldest first.
 */
export function wineProcessTree(root: number, listing: string): number[] {
  const tree: number[] = [];
  for (const [, parent, pid] of listing.matchAll(/^(\d+) +(\d+)/gm))
    if (Number(pid) === root || tree.includes(Number(parent))) tree.push(Number(pid));
  return tree.length > 0 ? tree : [root];
}
