import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { causeFault, sendCommand } from "../actions.ts";
import type { LiveNode } from "../seen-node.ts";
import { isCutOff } from "../seen-node.ts";
import type { Watcher } from "../watcher.ts";

const HELP = "SET key=value writes, GET key reads, DEL key deletes, CAS key old new replaces.";
/** Its own key, so that the experiment changes nothing that the user has written. */
const STRANDED = "SET lost=1";

export function CommandBox({
  watcher,
  leader,
}: {
  readonly watcher: Watcher;
  readonly leader: LiveNode | undefined;
}): VNode {
  const [command, setCommand] = useState("");
  const [target, setTarget] = useState("");
  const [reply, setReply] = useState(HELP);
  const newest = useRef<Promise<string> | null>(null);
  const show = async (answer: Promise<string>) => {
    newest.current = answer;
    setReply("Waiting for a majority…");
    const text = await answer;
    if (newest.current === answer) setReply(text);
  };
  const send = (event: Event) => {
    event.preventDefault();
    const receivers = watcher.isEmptyGroup ? watcher.nodes : watcher.reached;
    const node = receivers.find(({ id }) => target === "" || id === target);
    void show(
      node || target === ""
        ? sendCommand(node, command)
        : Promise.resolve(`${target} does not answer, so nothing was sent.`),
    );
  };
  // A leader that is cut off steps down within a second, which is too short to type a command.
  const isolate = async () => {
    if (!leader || leader.isRelayed) return "This page reaches no leader that it could cut off.";
    const refusal = await causeFault(watcher, leader, "cut");
    return refusal ?? (await sendCommand(leader, STRANDED, "1s"));
  };
  const cut = watcher.nodes.find(isCutOff);
  const allowsCuts =
    watcher.nodes.length > 1 && watcher.nodes.some(({ report }) => report?.chaos?.includes("cut"));
  return (
    <form class="command" onSubmit={send}>
      <div class="row">
        <label for="command">Command</label>
        <input
          id="command"
          required
          placeholder="SET x=5"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          aria-describedby="reply"
          value={command}
          onInput={(event) => setCommand(event.currentTarget.value)}
        />
        <select
          aria-label="Receiver"
          value={target}
          onChange={(event) => setTarget(event.currentTarget.value)}
        >
          <option value="">to any node</option>
          {watcher.nodes.map(({ id, isRelayed, contact }) => (
            <option key={id} value={id} disabled={watcher.isEmptyGroup || (isRelayed && contact === "up")}>
              to {id}
            </option>
          ))}
        </select>
        <button type="submit" class="main">
          Send
        </button>
      </div>
      <p id="reply" class="note" role="status">
        {reply}
      </p>
      {allowsCuts && (
        <p class="note">
          <button type="button" class="link" onClick={() => show(isolate())}>
            Try a partition
          </button>
          : the leader is cut off, and gets a write at once.{" "}
          {cut && leader && <b>Next: send a write, then reconnect {cut.id} and watch its log.</b>}
        </p>
      )}
    </form>
  );
}
