import type { VNode } from "preact";
import { PageFrame } from "../../views/page-frame.tsx";
import { Primer } from "../../views/primer.tsx";
import { StoryList } from "../../views/story-list.tsx";
import type { Player } from "../player.ts";
import type { Controls } from "./controls.ts";
import { seconds } from "./controls.ts";
import { NodeState } from "./node-state.tsx";
import { PacketInspector } from "./packets.tsx";
import { PlayBar } from "./play-bar.tsx";
import { ScenarioChooser } from "./scenario-views.tsx";
import { Shortcuts } from "./shortcuts.tsx";
import { FreeStage, LessonStage } from "./stage-views.tsx";

export function SimPage({
  player,
  onChange,
}: {
  readonly player: Player;
  readonly onChange: () => void;
}): VNode {
  const controls: Controls = {
    player,
    change(action) {
      action();
      onChange();
    },
  };
  const { scene } = player;
  const { protocol, pathname } = location;
  const cluster = protocol !== "file:" && /\/sim\/?$/.test(pathname) && pathname.replace(/sim\/?$/, "");
  const story = <StoryList timeline={player.simulation.chronicle.timeline} timeText={seconds} />;
  const notes = (
    <>
      <NodeState {...controls} />
      <Notices {...controls} />
      <PacketInspector {...controls} />
    </>
  );
  const nav = (
    <>
      {cluster && <a href={location.origin + cluster}>Cluster</a>}
      {cluster && (
        <a class="to-keys" href={`${location.origin}${cluster}#/keys`}>
          Keys
        </a>
      )}
      <span aria-current="page">Simulator</span>
      <ScenarioChooser {...controls} />
      <Shortcuts {...controls} />
    </>
  );
  return (
    <PageFrame nav={nav} footer={<PlayBar {...controls} />}>
      <main
        class={scene ? "lesson" : "free"}
        data-state={player.isPlaying ? undefined : player.simulation.digest}
      >
        {scene ? (
          <LessonStage {...controls} scene={scene} story={story} notes={notes} />
        ) : (
          <>
            <FreeStage {...controls} story={story} notes={notes} />
            <Primer />
          </>
        )}
      </main>
    </PageFrame>
  );
}

function Notices({ player: { notice, simulation } }: Controls): VNode {
  const { lostWrite } = simulation.chronicle;
  return (
    <>
      {notice && (
        <p class="margin warning notice" role="alert">
          {notice}
        </p>
      )}
      {lostWrite && (
        <p class="margin alarm" role="alert">
          <b>An acknowledged write is lost.</b> {lostWrite} was committed, but a later leader overwrote it.
        </p>
      )}
    </>
  );
}
