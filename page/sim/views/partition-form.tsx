import type { VNode } from "preact";
import type { Controls } from "./controls.ts";

/** The user partitions the network by choosing the nodes of one side. */
export function PartitionForm({ player, change }: Controls): VNode {
  const { nodes, groups } = player.simulation;
  const splitOff = (ids: readonly string[]) => {
    const isHealed = ids.length === 0 || ids.length === nodes.length;
    const others = nodes.flatMap(({ id }) => (ids.includes(id) ? [] : id));
    change(() =>
      player.choose({ type: "partition", groups: isHealed ? [] : [others.join(""), ids.join("")] }),
    );
  };
  const chosen = nodes.flatMap(({ id, group }) => (group === 0 ? [] : id));
  return (
    <fieldset class="partition choices">
      <legend>Partition: the nodes that you choose reach only each other</legend>
      {nodes.map(({ id, group }) => (
        <button
          key={id}
          type="button"
          class="small"
          aria-label={`Split off ${id}`}
          aria-pressed={group !== 0}
          onClick={() => splitOff(group === 0 ? [...chosen, id] : chosen.filter((one) => one !== id))}
        >
          {id}
        </button>
      ))}
      <button
        type="button"
        class="small"
        aria-disabled={groups.length === 1}
        onClick={() => groups.length > 1 && splitOff([])}
      >
        Heal
      </button>
    </fieldset>
  );
}
