import type { Schemas } from '../../api/client';
import { endpointOf } from '../../parts/subscriptions';
import type { Group } from './groups';

export type Endpoints = ReadonlyMap<string, Schemas['WebhookEndpoint']>;

/** "mail"; of a webhook the endpoint's name; of another outbox the subscription's. */
export function receiver(g: Group, endpoints: Endpoints): string {
  if (!g.subscription) return g.consumer;
  if (endpointOf(g.subscription)) return endpoints.get(g.subscription)?.name ?? (isDeleted(g, endpoints) ? 'a deleted webhook endpoint' : 'a webhook endpoint');
  return g.subscription;
}

/** The endpoints are known, and its own is not among them. */
export function isDeleted(g: Group, endpoints: Endpoints): boolean {
  return endpointOf(g.subscription) !== undefined && endpoints.size > 0 && !endpoints.has(g.subscription ?? '');
}
