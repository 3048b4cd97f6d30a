// The browser's history: Back closes a dialog, and returns to where the page was scrolled.
//
// A dialog gets an entry of its own. That entry stays when the dialog closes, because history.back() is asynchronous and would race
// with the navigation that often follows. The next dialog or page reuses it, and Back passes over it.

interface Entry {
  /** Identifies a visit to a page. A dialog's entry has that of its page. */
  visit: number;
  dialog?: boolean;
  /** The scroll position, for a reload. */
  y?: number;
}

const restoreWithin = 10_000;

const positions = new Map<number, number>();
let current = stored();
let closeDialog: (() => void) | undefined;
let restoring: AbortController | undefined;

function stored(): Entry {
  return (history.state as Entry | null) ?? { visit: Math.random() };
}

function leave(): void {
  if (!restoring || restoring.signal.aborted) positions.set(current.visit, scrollY);
  restoring?.abort();
}

export function navigate(to: string, how: 'push' | 'replace'): void {
  if (how === 'replace') {
    history.replaceState(current, '', to);
    return;
  }
  leave();
  const reuse = current.dialog;
  current = { visit: Math.random() };
  if (reuse) history.replaceState(current, '', to);
  else history.pushState(current, '', to);
}

/** Tells that a dialog is open, and how Back closes it; undefined once it is closed. */
export function noteDialog(close: (() => void) | undefined): void {
  closeDialog = close;
  if (!close || current.dialog) return;
  current = { visit: current.visit, dialog: true };
  history.pushState(current, '');
}

/** Calls moved whenever Back or Forward has changed the address. */
export function followHistory(moved: () => void): void {
  history.scrollRestoration = 'manual'; // the browser would restore it before the page has its data
  history.replaceState(current, '');
  restore(current.y ?? 0);
  addEventListener('pagehide', () => history.replaceState({ ...current, y: scrollY }, ''));
  addEventListener('popstate', () => {
    const left = current;
    const open = document.querySelector('dialog[open]') ? closeDialog : undefined; // a dialog reports its closing late
    leave();
    current = stored();
    open?.();
    moved();
    if (current.visit !== left.visit) restore(positions.get(current.visit) ?? current.y ?? 0);
    else if (left.dialog && !open) history.back();
  });
}

/** Scrolls as soon as the page is long enough, unless the user scrolls first. */
function restore(y: number): void {
  const stop = restoring = new AbortController();
  const until = performance.now() + restoreWithin;
  for (const name of ['wheel', 'pointerdown', 'keydown']) addEventListener(name, () => stop.abort(), { signal: stop.signal, passive: true });
  const step = () => {
    if (stop.signal.aborted) return;
    scrollTo(0, y);
    if (Math.abs(scrollY - y) < 1 || performance.now() > until) stop.abort();
    else requestAnimationFrame(step);
  };
  requestAnimationFrame(step);
}
