import type { ComponentChildren, JSX } from 'preact';
import { useRef } from 'preact/hooks';

interface Props {
  button: ComponentChildren;
  /** Where the button has no words. */
  label?: string;
  class?: string;
  children: ComponentChildren;
}

/** What opens below a button, until something else gets the focus. */
export function Menu({ button, label, class: name = '', children }: Props): JSX.Element {
  const menu = useRef<HTMLDetailsElement>(null);
  const shut = () => {
    if (menu.current) menu.current.open = false;
  };
  return (
    <details
      class={`menu ${name}`} ref={menu}
      onFocusOut={(e) => { if (!menu.current?.contains(e.relatedTarget as Node | null)) shut(); }}
      onKeyDown={(e) => { if (e.key === 'Escape') { e.stopPropagation(); shut(); menu.current?.querySelector('summary')?.focus(); } }}
    >
      <summary class={`btn btn-quiet ${label ? 'btn-icon' : ''}`} aria-label={label}>{button}</summary>
      <div class="menu-list" tabIndex={-1}>{children}</div>
    </details>
  );
}
