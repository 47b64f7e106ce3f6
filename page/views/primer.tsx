import type { VNode } from "preact";

export function Primer(): VNode {
  return (
    <details class="primer">
      <summary>New to Raft?</summary>
      <p>
        <b>The goal.</b> Every node keeps the same list of writes, its log, although nodes crash and networks
        break. One node, the leader, decides the order. A term is the time of one leader; each election begins
        a new one.
      </p>
      <p>
        <b>Why a majority?</b> Two majorities always have a node in common. That node votes once in a term, so
        a term cannot have two leaders. That node also votes only for a log that is not behind its own, so a
        new leader has every committed write.
      </p>
      <p>
        <b>A partition</b> splits the nodes into groups that do not hear each other. At most one group is a
        majority, and goes on. The other nodes commit nothing, and copy the majority's log when they are
        connected again.
      </p>
    </details>
  );
}
