import type { VNode } from "preact";

interface Tab {
  readonly name: string;
  readonly href: string;
}

/** Tabs as in the ARIA pattern. Each is a link, so the browser's history and "open in a new tab" work. */
export function Tabs({
  tabs,
  selected,
}: {
  readonly tabs: readonly Tab[];
  readonly selected: string;
}): VNode {
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.altKey || event.metaKey) return;
    const all = [...(event.currentTarget as Element).children] as HTMLElement[];
    const at = all.indexOf(event.target as HTMLElement);
    const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: -1, " ": at }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    const tab = all.at(to % all.length)!;
    tab.focus();
    tab.click();
  };
  return (
    <div role="tablist" onKeyDown={onKeyDown}>
      {tabs.map(({ name, href }) => (
        <a
          key={name}
          id={`tab-${name}`}
          role="tab"
          href={href}
          aria-selected={name === selected}
          aria-controls="panel"
        >
          {name}
        </a>
      ))}
    </div>
  );
}
