import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

/** The page's header. `children` are the navigation links. */
export function TopLine({ children }: { readonly children: ComponentChildren }): VNode {
  const [isStill, toggleMotion] = usePreference("(prefers-reduced-motion: reduce)", "still");
  const [isDark, toggleTheme] = usePreference("(prefers-color-scheme: dark)", "dark");
  return (
    <header>
      <b>Raft Lite</b>
      <nav>{children}</nav>
      <button type="button" class="link" onClick={toggleMotion}>
        {isStill ? "Enable animations" : "Disable animations"}
      </button>
      <button type="button" class="link" onClick={toggleTheme}>
        {isDark ? "Light" : "Dark"}
      </button>
    </header>
  );
}

/**
 * Tracks a system preference (a media query) that the user can override. While the preference is on, the document has the
 * CSS class `name`.
 */
function usePreference(query: string, name: string): [isOn: boolean, toggle: () => void] {
  const [isOn, set] = useState(() => matchMedia(query).matches);
  useEffect(() => matchMedia(query).addEventListener("change", ({ matches }) => set(matches)), [query]);
  document.documentElement.classList.toggle(name, isOn);
  return [isOn, () => set(!isOn)];
}
