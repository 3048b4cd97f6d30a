import { link } from '../../router';
import type { Kind } from './kind';

let from: { path: string; ids: readonly string[] } = { path: '', ids: [] };

/** Remembers the list that records are opened from, so that one can go on in it. */
export function listed(kind: Kind, ids: readonly string[]): void {
  from = { path: kind.path, ids };
}

/** The neighbours of a record in that list: the one above it and the one below. */
export function around(kind: Kind, id: string): { above?: string; below?: string } {
  const at = from.path === kind.path ? from.ids.indexOf(id) : -1;
  if (at < 0) return {};
  const to = (i: number) => { const other = from.ids[i]; return other && link(kind.path, other); };
  const above = to(at - 1), below = to(at + 1);
  return { ...(above ? { above } : {}), ...(below ? { below } : {}) };
}
