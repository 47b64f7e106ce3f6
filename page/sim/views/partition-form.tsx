import type { VNode } from "preact";
import type { Controls } from "./controls.ts";

/** A form in which the user partitions the network by assigning each node to a group. Messages pass only within a group. */
export function PartitionForm({ player, change }: Controls): VNode {
  const { nodes, groups } = player.simulation;
  const partition = (ids: readonly string[]) =>
    change(() => player.choose({ type: "partition", groups: ids }));
  const move = (moved: string, to: number) =>
    partition(
      nodes.map((_, group) =>
        nodes
          .filter((node) => (node.id === moved ? to : node.group) === group)
          .map(({ id }) => id)
          .join(""),
      ),
    );
  return (
    <fieldset class="partition choices">
      <legend>Partition: only nodes in the same group can reach each other</legend>
      {nodes.map(({ id, group }) => (
        <label key={id}>
          {id}{" "}
          <select
            aria-label={`Group of ${id}`}
            value={group}
            onChange={(event) => move(id, Number(event.currentTarget.value))}
          >
            {nodes.map((_, number) => (
              <option key={number} value={number}>
                {number + 1}
              </option>
            ))}
          </select>
        </label>
      ))}
      <button
        type="button"
        class="small"
        aria-disabled={groups.length === 1}
        onClick={() => groups.length > 1 && partition([])}
      >
        Heal
      </button>
    </fieldset>
  );
}
