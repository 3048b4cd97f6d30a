import { api, ask, type Schemas } from '../../api/client';
import { type Live, useLive } from '../../api/live';
import { overview } from '../../frame/status';
import type { Shape } from '../../parts/icon';
import { may } from '../../session';
import { second } from '../../time';

export type Endpoint = Schemas['WebhookEndpoint'];

/** The consumer through which endpoints take published events. */
export const topicsConsumer = 'webhook-topics';

export function useEndpoints(): Live<readonly Endpoint[]> {
  return useLive('endpoints', async (signal) => (await ask(api.GET('/api/v1/admin/outbox/webhook-endpoints', { signal }))).items);
}

/** Endpoints by their subscriptions, for pages that can do without; none if the token may not see them. */
export function useEndpointNames(needed = true): ReadonlyMap<string, Endpoint> {
  const allowed = needed && may('outbox:webhook-endpoint:view');
  const live = useLive(`endpoint names ${String(allowed)}`, async (signal) => (allowed ? (await ask(api.GET('/api/v1/admin/outbox/webhook-endpoints', { signal }))).items : []), { every: 10 * second });
  return new Map(live.value?.map((e) => [e.subscription, e]));
}

export interface Condition {
  shape: Shape;
  word: string;
  /** The worst has the highest. */
  rank: number;
}

/** jetmesh disables an endpoint that only fails: somebody has to decide. What a person disabled is as it should be. */
export function gaveUp(e: Endpoint): boolean {
  return !e.enabled && e.enabledChangedBy === 'jetmesh';
}

export function conditionOf(e: Endpoint): Condition {
  if (gaveUp(e)) return { shape: 'dead', word: 'disabled', rank: 3 };
  if (e.enabled && e.pausedUntil) return { shape: 'failed', word: 'paused', rank: 2 };
  if (e.enabled && e.failingSince) return { shape: 'failed', word: 'failing', rank: 2 };
  if (!e.enabled) return { shape: 'skipped', word: 'disabled', rank: 1 };
  if (e.counts?.exhausted) return { shape: 'dead', word: 'failing', rank: 3 };
  const stall = overview.value?.value?.causes.find((c) => c.subscription === e.subscription && c.needsPerson && c.code !== 'events-failing');
  if (stall) return { shape: 'dead', word: stall.code === 'subscription-unattended' ? 'no process' : 'behind', rank: 3 };
  return { shape: 'done', word: 'healthy', rank: 0 };
}

/** Trouble first. */
export function sorted(all: readonly Endpoint[]): Endpoint[] {
  return [...all].sort((a, b) => conditionOf(b).rank - conditionOf(a).rank || a.name.localeCompare(b.name));
}
