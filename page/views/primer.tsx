import type { VNode } from "preact";

export function Primer(): VNode {
  return (
    <details class="primer panel">
      <summary>New to Raft?</summary>
      <p>
        <b>The goal.</b> Every node keeps the same list of writes, called the log, even when nodes crash or
        the network fails. One node, the leader, decides the order. Each election starts a new term, a period
        with at most one leader.
      </p>
      <p>
        <b>Why a majority?</b> Two majorities always have a node in common. That node votes only once per
        term, so a term cannot have two leaders. It also votes only for a candidate whose log is at least as
        up to date as its own, so a new leader has every committed write.
      </p>
      <p>
        <b>A partition</b> splits the nodes into groups that cannot reach each other. At most one group has a
        majority and keeps working. The other nodes cannot commit anything, and they catch up with the
        majority when the partition heals.
      </p>
    </details>
  );
}
