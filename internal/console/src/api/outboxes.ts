import { computed, signal } from '@preact/signals';

import { chosenOutbox } from '../router';
import { api, ask, inOutbox, Problem, type Schemas } from './client';

export type Outbox = Schemas['OutboxInfo'];
export type Asked = Schemas['OutboxAnswer'];

/** The outboxes of the mesh; undefined until the server has listed them. */
export const outboxes = signal<readonly Outbox[] | undefined>(undefined);

export const several = computed(() => (outboxes.value?.length ?? 0) > 1);

/** The outbox that lists and actions use: that of the address, or else this server's. */
export const shownOutbox = computed(() => (chosenOutbox.value ? findOutbox(chosenOutbox.value) : outboxes.value?.find((o) => o.own)));

export async function loadOutboxes(signal: AbortSignal): Promise<boolean> {
  try {
    outboxes.value = (await ask(api.GET('/api/v1/admin/outbox/outboxes', { signal, ...inOutbox('') }))).items;
  } catch (e) {
    if (!(e instanceof Problem) || e.status !== 403) throw e;
    outboxes.value = []; // the caller may not see other outboxes
  }
  return true;
}

/** Finds an outbox by its name or id, or by its database if no other outbox has one of that name. */
export function findOutbox(text: string | undefined): Outbox | undefined {
  const all = text ? (outboxes.value ?? []) : [];
  const inDatabase = all.filter((o) => o.database === text);
  return all.find((o) => o.name === text || o.source === text) ?? (inDatabase.length === 1 ? inDatabase[0] : undefined);
}

/** Whether this console can show an outbox. */
export function isReachable(text: string | undefined): boolean {
  const o = findOutbox(text);
  return o !== undefined && (o.own || o.admin === 'running');
}

/** The name of an outbox that this console can show, but does not show now. For a link's query: { outbox: other(id) }. */
export function other(text: string | undefined): string | undefined {
  const o = findOutbox(text);
  return o && o !== shownOutbox.value && isReachable(text) ? o.name : undefined;
}

/** Whether the mesh may have other outboxes. While that is unknown, asking all of them is the safe choice. */
export const mayHaveOthers = computed(() => several.value || outboxes.value === undefined);

/** Options of a call that ask all outboxes. */
export function everywhere(): ReturnType<typeof inOutbox> {
  return inOutbox(mayHaveOthers.peek() ? '*' : '');
}

/** Whether the overview and the doctor cover all outboxes. They do unless the address names one. */
export const wholeMesh = computed(() => mayHaveOthers.value && !chosenOutbox.value);

/** Options of a call whose counts cover what the overview covers. */
export function inScope(): ReturnType<typeof inOutbox> {
  return inOutbox(wholeMesh.peek() ? '*' : chosenOutbox.peek());
}

export function unanswered(asked: readonly Asked[] | undefined): Asked[] {
  return asked?.filter((o) => !o.answered) ?? [];
}

/** The outbox in which to act on a record of this one, for inOutbox. */
export function outboxOf(text: string | undefined): string {
  return other(text) ?? chosenOutbox.value;
}

/** Finds the outbox of an event that may be anywhere in the mesh. A caller who may not look gets the chosen one. */
export async function outboxOfEvent(id: string): Promise<string> {
  if (!mayHaveOthers.peek()) return chosenOutbox.peek();
  try {
    return (await ask(api.GET('/api/v1/admin/outbox/events/{id}', { params: { path: { id } }, ...everywhere() }))).outbox ?? chosenOutbox.peek();
  } catch (e) {
    if (e instanceof Problem && e.status === 403) return chosenOutbox.peek();
    throw e;
  }
}
