import type { VNode } from "preact";
import { homeOf } from "../addresses.ts";
import { shownNode, situationOf } from "../situation.ts";
import type { Watcher } from "../watcher.ts";
import { clockTime } from "../words.ts";
import { CommandBox } from "./command-box.tsx";
import { Headline } from "./headline.tsx";
import { Keys } from "./keys.tsx";
import { LiveFaults } from "./live-faults.tsx";
import { LiveMessages } from "./live-messages.tsx";
import { Locks } from "./locks.tsx";
import { Logs } from "./logs.tsx";
import { Disks, Margin, Silence, TokenForm } from "./notices.tsx";
import { Operators } from "./operators.tsx";
import { Picture } from "./picture.tsx";
import { Primer } from "./primer.tsx";
import { StoryList } from "./story-list.tsx";
import { TopLine } from "./top-line.tsx";

export function Page({ watcher }: { readonly watcher: Watcher }): VNode {
  return (
    <>
      <TopLine>
        <span aria-current="page">Cluster</span>
        <a href={`${homeOf(location.href)}/sim`}>Simulator</a>
      </TopLine>
      <main>{watcher.needsToken ? <TokenForm watcher={watcher} /> : <Cluster watcher={watcher} />}</main>
    </>
  );
}

function Cluster({ watcher }: { readonly watcher: Watcher }): VNode {
  const { nodes } = watcher;
  const situation = situationOf(nodes);
  if (nodes.length === 0) return <Silence watcher={watcher} />;
  const shown = nodes.map(shownNode);
  const headline = situation?.headline;
  return (
    <>
      <div class="column">
        <div class="stage">
          {headline ? (
            <Headline {...headline} node={headline.node && shownNode(headline.node)} />
          ) : (
            <Silence watcher={watcher} />
          )}
          <Picture nodes={shown}>{(wayOf) => <LiveMessages watcher={watcher} wayOf={wayOf} />}</Picture>
          <CommandBox watcher={watcher} leader={situation?.leader} />
        </div>
        <Logs nodes={shown} faultsOf={(at) => <LiveFaults node={nodes[at]!} watcher={watcher} />} />
        <Primer />
      </div>
      <div class="column">
        {situation && <Margin situation={situation} />}
        {situation?.disks && <Disks notice={situation.disks} />}
        <StoryList happenings={watcher.story.happenings} timeText={clockTime} />
        {nodes.some(({ report }) => report?.keysIndex !== undefined) && <Keys watcher={watcher} />}
        {situation?.leader?.report.locks && <Locks locks={situation.leader.report.locks} />}
      </div>
      <Operators nodes={nodes} leader={situation?.leader} />
    </>
  );
}
