import { api, ask, askRecord, type Schemas } from '../../api/client';
import { type Live, useLive } from '../../api/live';
import type { Read } from '../../parts/draft';
import { type Look, lookOf } from '../../parts/health';
import { may } from '../../session';
import { second } from '../../time';

export type Endpoint = Schemas['WebhookEndpoint'];

/** The consumer through which endpoints take published events. */
export const topicsConsumer = 'webhook-topics';

export function readAgain({ id }: Endpoint): Promise<Read<Endpoint>> {
  return askRecord(api.GET('/api/v1/admin/outbox/webhook-endpoints/{id}', { params: { path: { id } } }));
}

export function useEndpoints(): Live<readonly Endpoint[]> {
  return useLive('endpoints', async (signal) => (await ask(api.GET('/api/v1/admin/outbox/webhook-endpoints', { signal }))).items);
}

/** Endpoints by their subscriptions, for pages that can do without; none if the token may not see them. */
export function useEndpointNames(needed = true): ReadonlyMap<string, Endpoint> {
  const allowed = needed && may('outbox:webhook-endpoint:view');
  const live = useLive(`endpoint names ${String(allowed)}`, async (signal) => (allowed ? (await ask(api.GET('/api/v1/admin/outbox/webhook-endpoints', { signal }))).items : []), { every: 10 * second });
  return new Map(live.value?.map((e) => [e.subscription, e]));
}

/** jetmesh disables an endpoint that only fails: somebody has to decide. What a person disabled is as it should be. */
export function gaveUp(e: Endpoint): boolean {
  return !e.enabled && e.enabledChangedBy === 'jetmesh';
}

/** Its tenants are chosen, and it has yet to get their events from before. */
export function hasMissed(e: Endpoint): boolean {
  return Boolean(e.unsent?.tenantsSince && e.unsent.chosenAt && !e.unsent.resent);
}

export function conditionOf(e: Endpoint): Look {
  return lookOf(e.health);
}

/** Trouble first. */
export function sorted(all: readonly Endpoint[]): Endpoint[] {
  return [...all].sort((a, b) => conditionOf(b).rank - conditionOf(a).rank || a.name.localeCompare(b.name));
}
