import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";

interface CommandFormProps {
  /** The label of the choice "any node". */
  readonly anyone: string;
  readonly receivers: readonly { readonly id: string; readonly isDisabled?: boolean }[];
  readonly reply: string;
  readonly maxLength?: number;
  /** Called when the user submits a command. `receiver` is the chosen node's id, or empty for any node. */
  readonly onSend: (command: string, receiver: string) => void;
  readonly children?: ComponentChildren;
}

/** The typed command is kept outside the component, so that it survives while another tab or the token form is shown. */
let lastCommand = "";

export function CommandForm({
  anyone,
  receivers,
  reply,
  maxLength,
  onSend,
  children,
}: CommandFormProps): VNode {
  const [command, setCommand] = useState(lastCommand);
  lastCommand = command;
  const [chosen, setReceiver] = useState("");
  const receiver = receivers.some(({ id }) => id === chosen) ? chosen : "";
  const [isCommandMissing, setCommandMissing] = useState(false);
  // The browser's own message for a required field disappears after a moment, and gives no example.
  const askForCommand = (event: Event) => {
    event.preventDefault();
    setCommandMissing(true);
    (event.currentTarget as HTMLInputElement).focus();
  };
  const send = (event: Event) => {
    event.preventDefault();
    onSend(command, receiver);
  };
  return (
    <form class="command panel" onSubmit={send}>
      <div class="row">
        <label for="command">Command</label>
        <input
          id="command"
          required
          pattern=".*\S.*"
          maxLength={maxLength}
          placeholder="e.g. SET x=5"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          aria-describedby="reply"
          value={command}
          onInvalid={askForCommand}
          onInput={(event) => {
            setCommand(event.currentTarget.value);
            setCommandMissing(false);
          }}
        />
        <select
          aria-label="Receiver"
          value={receiver}
          onChange={(event) => setReceiver(event.currentTarget.value)}
        >
          <option value="">{anyone}</option>
          {receivers.map(({ id, isDisabled }) => (
            <option key={id} value={id} disabled={isDisabled}>
              to {id}
            </option>
          ))}
        </select>
        <button type="submit" class="main">
          Send
        </button>
      </div>
      <p id="reply" class="note" role="status">
        {isCommandMissing ? "Type a command first, for example SET x=5." : reply}
      </p>
      {children}
    </form>
  );
}
