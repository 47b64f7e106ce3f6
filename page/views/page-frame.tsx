import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { withStorage } from "./storage.ts";

interface PageFrameProps {
  /** The navigation links. */
  readonly nav: ComponentChildren;
  /** A line of text for the header. */
  readonly notice?: VNode;
  readonly footer?: VNode;
  readonly children: ComponentChildren;
}

/** The page's header and footer. On a phone, the settings move to the footer, so that the header needs only one row. */
export function PageFrame({ nav, notice, footer, children }: PageFrameProps): VNode {
  const isPhone = useMediaQuery("(max-width: 600px)");
  const [isStill, toggleMotion] = usePreference("(prefers-reduced-motion: reduce)", "still");
  const [isDark, toggleTheme] = usePreference("(prefers-color-scheme: dark)", "dark");
  const settings = (
    <div class="settings">
      <button type="button" class="link" onClick={toggleMotion}>
        {isStill ? "Enable animations" : "Disable animations"}
      </button>
      <button type="button" class="link" onClick={toggleTheme}>
        {isDark ? "Light" : "Dark"}
      </button>
    </div>
  );
  return (
    <>
      <header>
        <b>Raft Lite</b>
        <nav>{nav}</nav>
        {notice}
        {!isPhone && settings}
      </header>
      {children}
      {(isPhone || footer) && (
        <footer>
          {isPhone && settings}
          {footer}
        </footer>
      )}
    </>
  );
}

function useMediaQuery(query: string): boolean {
  const [matches, set] = useState(() => matchMedia(query).matches);
  useEffect(() => {
    const list = matchMedia(query);
    list.addEventListener("change", () => set(list.matches));
    // The result may have changed since the first render.
    set(list.matches);
  }, [query]);
  return matches;
}

/**
 * Tracks a system preference (a media query) that the user can override. While the preference is on, the document has the
 * CSS class `name`. The browser remembers an override until the user returns to the system's preference.
 */
function usePreference(query: string, name: string): [isOn: boolean, toggle: () => void] {
  const system = useMediaQuery(query);
  const key = `raft-lite-${name}`;
  const [chosen, choose] = useState(() => withStorage(() => localStorage.getItem(key)));
  const isOn = chosen ? chosen === "true" : system;
  const toggle = () => {
    const next = isOn === system ? String(!isOn) : "";
    choose(next);
    withStorage(() => localStorage.setItem(key, next));
  };
  document.documentElement.classList.toggle(name, isOn);
  return [isOn, toggle];
}
