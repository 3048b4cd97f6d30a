import { computed, signal } from '@preact/signals';

import { followHistory, navigate } from './history';

/** Where the console begins: a proxy may serve it below a path of its own. */
export const root = new URL('.', import.meta.url).pathname;

export interface Place {
  /** Segments below the root, decoded: ['events', '0192…']; none on the overview. */
  path: string[];
  /** All parameters but the outbox. */
  query: URLSearchParams;
  /** The name or id of the chosen outbox; '' if the address names none. */
  outbox: string;
  /** The address says outbox=*: a list of events covers all outboxes. Links do not keep this. */
  all: boolean;
}

export type Query = Record<string, string | number | boolean | readonly string[] | undefined>;

function read(): Place {
  const path = location.pathname.slice(root.length).split('/').filter(Boolean);
  const query = new URLSearchParams(location.search);
  const outbox = query.get('outbox') ?? '';
  query.delete('outbox');
  return { path: path.map(decode), query, outbox: outbox === '*' ? '' : outbox, all: outbox === '*' };
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

export const place = signal(read());

export const chosenOutbox = computed(() => place.value.outbox);

/**
 * The address of a page: link('events', id) or link('events', { status: 'failed' }). It keeps the chosen outbox, unless
 * a query names another, or '' for none.
 */
export function link(...parts: (string | number | Query)[]): string {
  const path: string[] = [];
  const query = new URLSearchParams();
  put(query, 'outbox', chosenOutbox.value);
  for (const part of parts) {
    if (typeof part !== 'object') path.push(encodeURIComponent(part));
    else for (const [name, value] of Object.entries(part)) put(query, name, value);
  }
  const text = query.toString();
  return root + path.join('/') + (text && '?' + text);
}

function put(query: URLSearchParams, name: string, value: Query[string]): void {
  if (name === 'outbox' && value === undefined) return;
  query.delete(name);
  if (value === undefined || value === '') return;
  for (const one of typeof value === 'object' ? value : [value]) query.append(name, String(one));
}

/** The server renders the manual's pages, so the browser has to load them. */
function inManual(to: string): boolean {
  return `${new URL(to, location.href).pathname}/`.startsWith(root + 'docs/');
}

export function go(to: string, how: 'push' | 'replace' = 'push'): void {
  if (inManual(to)) {
    location.assign(to);
    return;
  }
  navigate(to, how);
  place.value = read();
}

/** Changes what the address asks for and keeps the rest. A page of an older list is left, unless the change is a cursor. */
export function refine(changes: Query, how: 'push' | 'replace' = 'push'): void {
  const query = new URLSearchParams(location.search);
  if (!('cursor' in changes)) query.delete('cursor');
  for (const [name, value] of Object.entries(changes)) put(query, name, value);
  const text = query.toString();
  go(location.pathname + (text && '?' + text), how);
}

/** Follows links inside the console without loading it again. */
export function followLinks(): void {
  followHistory(() => {
    place.value = read();
  });
  document.addEventListener('click', (e) => {
    if (e.defaultPrevented || e.button !== 0 || e.metaKey || e.ctrlKey || e.shiftKey || e.altKey) return;
    const a = (e.target as Element).closest('a');
    if (!a || a.target || a.hasAttribute('download') || a.origin !== location.origin || !a.pathname.startsWith(root)) return;
    if (a.pathname.startsWith(root + 'api/') || inManual(a.href) || a.getAttribute('href')?.startsWith('#')) return;
    e.preventDefault();
    const fromHere = a.pathname === location.pathname;
    go(a.href);
    if (!fromHere) scrollTo(0, 0);
  });
}
