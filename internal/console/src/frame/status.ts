import { signal } from '@preact/signals';

import { api, ask, type Schemas } from '../api/client';
import { type Live, useLive } from '../api/live';
import { wholeMesh } from '../api/outboxes';
import { chosenOutbox } from '../router';
import { second } from '../time';

export type Overview = Schemas['Overview'];
export type Cause = Schemas['Cause'];

/** What the frame knows on every page: the shown outbox's overview, read every two seconds where it is the page, else every five. */
export const overview = signal<Live<Overview> | undefined>(undefined);

export function useOverview(isPage: boolean): void {
  const live = useLive(`overview ${chosenOutbox.value}`, (signal) => ask(api.GET('/api/v1/admin/outbox/overview', { signal })), { every: (isPage && !wholeMesh.value ? 2 : 5) * second });
  overview.value = live;
}

/** The server that answers this console has not done so for a while: a bar on top says it. */
export function isSilent(): boolean {
  const live = overview.value;
  return live?.value !== undefined && live.stale && live.error?.status === 0;
}

/** Why no change can be made now, or ''. */
export function refusal(): string {
  return away().some((s) => s.name === 'NATS') ? 'Changes are refused while NATS is down: the audit log cannot be written.' : '';
}

/** Servers that do not answer, as the last overview said. */
export function away(): readonly Schemas['ServerState'][] {
  return overview.value?.value?.servers.filter((s) => !s.answers) ?? [];
}

/** How many need a person and how many go on by themselves, for the numbers beside the pages' names. */
export function trouble(kinds: readonly Cause['kind'][]): { dead: number; failed: number } {
  const o = overview.value?.value;
  const sum = { dead: 0, failed: 0 };
  if (kinds.includes('events') && o?.counts && !o.withheld?.includes('outbox:event:view')) return { dead: o.counts.all.exhausted, failed: o.counts.all.retrying - (o.counts.all.planned ?? 0) };
  if (kinds.includes('subscription') && o?.health) {
    const unattended = (all: readonly Cause[]) => all.filter((c) => c.code === 'subscription-unattended').length;
    const folded = unattended(o.causes) - unattended(o.problems ?? o.causes); // a stopped service counts once
    return { dead: o.health.attention - folded, failed: o.health.notice };
  }
  for (const total of o?.problemTotals ?? o?.causeTotals ?? []) {
    if (!kinds.some((kind) => kind === total.kind)) continue;
    sum.dead += total.exhausted || total.needsPerson; // commands and sagas count one by one, all else by cause
    sum.failed += total.ongoing;
  }
  return sum;
}
