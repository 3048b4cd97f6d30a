import { signal } from '@preact/signals';
import { api, ask } from '../api/client';
import { may, maySome } from '../session';
import { minute } from '../time';

/** Endpoint names by subscription. */
const names = signal<ReadonlyMap<string, string>>(new Map());
const requested = new Set<string>();
let loadedAt = 0;
let loading = false;

async function read(): Promise<[string, string][]> {
  if (may('outbox:webhook-endpoint:view')) return (await ask(api.GET('/api/v1/admin/outbox/webhook-endpoints'))).items.map((e) => [e.subscription, e.name]);
  if (maySome('outbox:subscription:view')) return (await ask(api.GET('/api/v1/admin/outbox/subscriptions'))).items.map((s) => [s.name, s.title ?? '']);
  return [];
}

/** Loads the names when an endpoint is first shown, and again each minute to pick up renames. */
function refresh(subscription: string): void {
  if (loading || (requested.has(subscription) && Date.now() - loadedAt < minute)) return;
  requested.add(subscription);
  loading = true;
  loadedAt = Date.now();
  read().then((all) => {
    loading = false;
    for (const [name] of all) requested.add(name);
    names.value = new Map(all);
  }, () => (loading = false));
}

/** Replaces each hook_ID in a text with the endpoint's name, or with the end of its id if the name is unknown. */
export function displayName(text: string): string {
  return text.replace(/\bhook_[0-9a-f-]{36}\b/g, (subscription) => {
    refresh(subscription);
    return names.value.get(subscription) || `endpoint …${subscription.slice(-8)}`;
  });
}
