import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { situationOf } from "../situation.ts";
import type { Watcher } from "../watcher.ts";
import { CommandBox } from "./command-box.tsx";
import { Disks, Headline, Margin, Silence, TokenForm } from "./headline.tsx";
import { Keys } from "./keys.tsx";
import { Locks } from "./locks.tsx";
import { Logs } from "./logs.tsx";
import { Operators } from "./operators.tsx";
import { Picture } from "./picture.tsx";
import { Primer } from "./primer.tsx";
import { StoryList } from "./story-list.tsx";

export function Page({ watcher }: { readonly watcher: Watcher }): VNode {
  return (
    <>
      <TopLine />
      <main>{watcher.needsToken ? <TokenForm watcher={watcher} /> : <Cluster watcher={watcher} />}</main>
    </>
  );
}

function Cluster({ watcher }: { readonly watcher: Watcher }): VNode {
  const { nodes } = watcher;
  const situation = situationOf(nodes);
  if (nodes.length === 0) return <Silence watcher={watcher} />;
  return (
    <>
      <div class="column">
        {situation ? <Headline situation={situation} /> : <Silence watcher={watcher} />}
        {situation?.disks && <Disks notice={situation.disks} />}
        <Picture nodes={nodes} messages={watcher.messages} />
        <CommandBox watcher={watcher} leader={situation?.leader} />
        <Logs watcher={watcher} />
        <Primer />
      </div>
      <div class="column">
        {situation && <Margin situation={situation} />}
        <StoryList happenings={watcher.story.happenings} />
        {nodes.some(({ report }) => report?.keysIndex !== undefined) && <Keys watcher={watcher} />}
        {situation?.leader?.report.locks && <Locks locks={situation.leader.report.locks} />}
      </div>
      <Operators nodes={nodes} leader={situation?.leader} />
    </>
  );
}

function TopLine(): VNode {
  const [isStill, toggleMotion] = usePreference("(prefers-reduced-motion: reduce)", "still");
  const [isDark, toggleTheme] = usePreference("(prefers-color-scheme: dark)", "dark");
  return (
    <header>
      <b>Raft Lite</b>
      <button type="button" class="link" onClick={toggleMotion}>
        {isStill ? "Show motion" : "Stop motion"}
      </button>
      <button type="button" class="link" onClick={toggleTheme}>
        {isDark ? "Light" : "Dark"}
      </button>
    </header>
  );
}

/** A setting of the system, which the user may overrule. While it is on, the document has the class `name`. */
function usePreference(query: string, name: string): [isOn: boolean, toggle: () => void] {
  const [isOn, set] = useState(() => matchMedia(query).matches);
  useEffect(() => matchMedia(query).addEventListener("change", ({ matches }) => set(matches)), [query]);
  document.documentElement.classList.toggle(name, isOn);
  return [isOn, () => set(!isOn)];
}
