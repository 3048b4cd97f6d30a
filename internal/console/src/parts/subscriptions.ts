import { api, ask, type Schemas } from '../api/client';
import { type Live, useLive } from '../api/live';
import { inScope } from '../api/outboxes';
import { may, maySome } from '../session';

type Subscription = Schemas['Subscription'];

/** All subscriptions, for pages that can do without; none if the token may not see them. */
export function useSubscriptions(every?: number): Live<readonly Subscription[]> {
  const allowed = maySome('outbox:subscription:view');
  return useLive('subscriptions', async (signal) => (allowed ? (await ask(api.GET('/api/v1/admin/outbox/subscriptions', { signal }))).items : []), every === undefined ? {} : { every });
}

/** The same with counts that cover what the overview covers, which may cost a request to each outbox. */
export function useCountedSubscriptions(every: number, needed = true): Live<readonly Subscription[]> {
  const allowed = needed && maySome('outbox:subscription:view');
  return useLive(`counted subscriptions ${String(allowed)}`, async (signal) => (allowed ? (await ask(api.GET('/api/v1/admin/outbox/subscriptions', { signal, ...inScope() }))).items : []), { every: allowed ? every : 0 });
}

/** The published event types; none if the token may not see them. */
export function useTopicNames(): readonly string[] {
  const allowed = may('outbox:subscription:view');
  return useLive('topic names', async (signal) => (allowed ? (await ask(api.GET('/api/v1/admin/outbox/topics', { signal }))).items.map((t) => t.eventType) : []), { every: 0 }).value ?? [];
}

/** The id of the webhook endpoint that a subscription feeds. */
export function endpointOf(subscription: string | undefined): string | undefined {
  return subscription?.startsWith('hook_') ? subscription.slice('hook_'.length) : undefined;
}

/** What people call a subscription: that of a webhook endpoint has the endpoint's name as its title. */
export function called(s: Pick<Subscription, 'name' | 'title'>): string {
  return (endpointOf(s.name) && s.title) || s.name;
}
