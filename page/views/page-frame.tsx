import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

interface PageFrameProps {
  /** The navigation links. */
  readonly nav: ComponentChildren;
  readonly footer?: VNode;
  readonly children: ComponentChildren;
}

/** The page's header and footer. On a phone, the settings move to the footer, so that the header needs only one row. */
export function PageFrame({ nav, footer, children }: PageFrameProps): VNode {
  const [isPhone] = useMediaQuery("(max-width: 600px)");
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

/** Tracks a media query. `override` replaces its value until the query's result next changes. */
function useMediaQuery(query: string): [matches: boolean, override: (matches: boolean) => void] {
  const [matches, set] = useState(() => matchMedia(query).matches);
  useEffect(() => {
    const list = matchMedia(query);
    list.addEventListener("change", () => set(list.matches));
    // The result may have changed since the first render.
    set(list.matches);
  }, [query]);
  return [matches, set];
}

/**
 * Tracks a system preference (a media query) that the user can override. While the preference is on, the document has the
 * CSS class `name`.
 */
function usePreference(query: string, name: string): [isOn: boolean, toggle: () => void] {
  const [isOn, set] = useMediaQuery(query);
  document.documentElement.classList.toggle(name, isOn);
  return [isOn, () => set(!isOn)];
}
