import type { ComponentChildren, JSX, TouchEventHandler } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';

import { hold } from '../api/live';
import { useKeys } from '../keys';
import { go } from '../router';
import { now } from '../time';

export interface Column<T> {
  head: ComponentChildren;
  cell: (row: T) => ComponentChildren;
  /** Of the cells. On a phone a row becomes a card: c1 and c2 stand on its first line, c3 and c5 on the second, c4 below; others are left out. */
  class?: string;
  /** Of the column: w-st, w-type, w-agg, w-con, w-n, w-ago; without one it takes what is left. */
  width?: string;
}

/** Ids of the rows that are selected. While there are any, nothing on the page moves. */
export class Selection {
  constructor(readonly ids: ReadonlySet<string>, private readonly set: (ids: ReadonlySet<string>) => void) {}
  has = (id: string): boolean => this.ids.has(id);
  get size(): number { return this.ids.size; }
  clear = (): void => this.set(new Set());
  put = (ids: readonly string[], on: boolean): void => {
    const next = new Set(this.ids);
    for (const id of ids) if (on) next.add(id); else next.delete(id);
    this.set(next);
  };
}

/** Selects among the listed ids. A row that leaves the page leaves the selection, so no action takes it unseen. */
export function useSelection(listed: readonly string[]): Selection {
  const [ids, set] = useState<ReadonlySet<string>>(new Set());
  useLayoutEffect(() => {
    const kept = listed.filter((id) => ids.has(id));
    if (kept.length < ids.size) set(new Set(kept));
  }, [listed, ids]);
  const some = ids.size > 0;
  useEffect(() => (some ? hold() : undefined), [some]);
  return useMemo(() => new Selection(ids, set), [ids]);
}

interface Props<T> {
  label: string;
  rows: readonly T[];
  columns: readonly Column<T>[];
  id: (row: T) => string;
  /** What a row is called, for those who hear it. */
  name: (row: T) => string;
  href?: (row: T) => string;
  selection?: Selection;
  /** Id of the row that is shown whole beside the list. */
  open?: string | undefined;
  /** What stands above a row that begins a group. */
  heading?: (row: T, before: T | undefined) => ComponentChildren;
  /** Keys that act on the row that has the focus, such as r. */
  keys?: Record<string, (row: T) => void>;
}

/** A list: one stop for the Tab key, in which j, k and the arrows move. Each row is a link; on a phone it is a card of two lines. */
export function Table<T>({ label, rows, columns, id, name, href, selection, open, heading, keys }: Props<T>): JSX.Element {
  const body = useRef<HTMLTableSectionElement>(null);
  const [at, setAt] = useState<string>();
  const last = useRef<number | undefined>(undefined);
  const ids = rows.map(id);
  const seen = useFirstSeen(ids);

  const current = useCurrent(ids, at);
  const move = (to: number) => {
    const next = Math.max(0, Math.min(rows.length - 1, to));
    setAt(ids[next]);
    body.current?.querySelectorAll<HTMLElement>(':scope > tr[tabindex]')[next]?.focus();
  };
  const inside = () => body.current?.contains(document.activeElement?.closest('tr[tabindex]') ?? null) ?? false;
  const select = (index: number, upTo: boolean) => {
    const row = rows[index];
    if (!selection || !row) return;
    const from = upTo ? (last.current ?? index) : index;
    const range = rows.slice(Math.min(from, index), Math.max(from, index) + 1).map(id);
    selection.put(range, upTo || !selection.has(id(row)));
    last.current = index;
  };
  const acting: Record<string, () => void> = {};
  for (const [key, action] of Object.entries(keys ?? {})) {
    acting[key] = () => {
      const row = rows[current];
      if (row && !selection?.size) action(row);
    };
  }
  useKeys({
    j: () => move(inside() ? current + 1 : current), k: () => move(inside() ? current - 1 : current),
    ...(selection ? { x: () => select(current, false), X: () => select(current, true) } : {}),
    ...acting,
  });

  // The row that had the focus is gone: the next one takes it.
  const had = inside();
  useLayoutEffect(() => {
    if (had && document.activeElement === document.body) move(current);
  });

  const headingRow = (row: T, i: number) => {
    const content = heading?.(row, rows[i - 1]);
    return content && <tr key={`above ${id(row)}`} class="heading"><td colSpan={columns.length}>{content}</td></tr>;
  };
  const all = rows.length > 0 && selection !== undefined && rows.every((row) => selection.has(id(row)));
  return (
    <table class="table table-fixed table-cards" aria-label={label}>
      <colgroup>{selection && <col class="w-check" />}{columns.map((c, i) => <col key={i} class={c.width} />)}</colgroup>
      <thead>
        <tr>
          {selection && <th><input class="check" type="checkbox" aria-label="Select this page" checked={all} onChange={() => selection.put(rows.map(id), !all)} /></th>}
          {columns.map((c, i) => <th key={i} class={c.class?.includes('num') ? 'num' : ''}>{c.head}</th>)}
        </tr>
      </thead>
      <tbody ref={body}>
        {rows.flatMap((row, i) => [
          headingRow(row, i),
          <tr
            key={id(row)} tabIndex={i === current ? 0 : -1} aria-selected={selection?.has(id(row)) ?? (open === undefined ? undefined : open === id(row))} class={now.value - (seen.get(id(row)) ?? 0) < 1500 ? 'is-new' : ''}
            onFocus={() => setAt(id(row))}
            onKeyDown={(e) => {
              if (e.target !== e.currentTarget) return;
              if (e.key === 'ArrowDown' || e.key === 'ArrowUp') { e.preventDefault(); move(i + (e.key === 'ArrowDown' ? 1 : -1)); }
              if (e.key === 'Enter' && href) go(href(row));
            }}
            onClick={(e) => {
              if (href && !(e.target as Element).closest('a, button, input, summary') && getSelection()?.isCollapsed !== false) go(href(row));
            }}
            {...(selection ? longPress(() => select(i, false)) : {})}
          >
            {selection && <td><input class="check" type="checkbox" tabIndex={-1} aria-label={`Select ${name(row)}`} checked={selection.has(id(row))} onClick={(e) => select(i, e.shiftKey)} /></td>}
            {columns.map((c, n) => <td key={n} class={c.class}>{c.cell(row)}</td>)}
          </tr>,
        ])}
      </tbody>
    </table>
  );
}

/** Where the row is that keys act on, wherever newer ones have moved it; if it is gone, the one that came after it. */
function useCurrent(ids: readonly string[], at: string | undefined): number {
  const before = useRef<readonly string[]>([]);
  const old = at === undefined ? -1 : before.current.indexOf(at);
  const next = at === undefined || ids.includes(at) ? at : before.current.slice(old + 1).find((id) => ids.includes(id));
  before.current = ids;
  return next === undefined ? Math.max(Math.min(old, ids.length - 1), 0) : ids.indexOf(next);
}

/** When rows came; those that were there at first are old. */
function useFirstSeen(ids: readonly string[]): ReadonlyMap<string, number> {
  const seen = useRef<Map<string, number> | undefined>(undefined);
  const before = seen.current;
  const next = new Map<string, number>();
  for (const id of ids) next.set(id, before ? (before.get(id) ?? now.peek()) : 0);
  seen.current = next;
  return next;
}

/** Fingers select by staying. */
function longPress(select: () => void): Record<'onTouchStart' | 'onTouchEnd' | 'onTouchMove', TouchEventHandler<HTMLTableRowElement>> {
  let timer: ReturnType<typeof setTimeout>;
  const stop = () => clearTimeout(timer);
  return {
    onTouchStart: () => { timer = setTimeout(select, 500); },
    onTouchEnd: stop, onTouchMove: stop,
  };
}
