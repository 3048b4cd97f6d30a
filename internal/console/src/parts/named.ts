import { api, ask, inOutbox } from '../api/client';
import { link } from '../router';
import { may, maySome } from '../session';
import type { Icon } from './icon';
import { endpointOf } from './subscriptions';

/** Something with an id of its own that no trace finds. */
export interface Named {
  icon: Parameters<typeof Icon>[0]['name'];
  /** "dead letter 107". */
  word: string;
  to: string;
}

const base = '/api/v1/admin/outbox';
const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** The dead letter with this number, also written as "#107" or "dead letter 107". */
export async function letterNumbered(text: string, signal: AbortSignal): Promise<Named | undefined> {
  const seq = Number(/^(?:#|dead letter )?(\d{1,15})$/i.exec(text)?.[1]);
  if (!seq || !maySome('outbox:dead-letter:view')) return undefined;
  return ask(api.GET(`${base}/dead-letters/{seq}`, { params: { path: { seq } }, signal, ...inOutbox('') }))
    .then((): Named => ({ icon: 'failures', word: `dead letter ${seq}`, to: link('dead-letters', seq) }), () => undefined);
}

/** The job, webhook endpoint, notification rule, failure group or recurring event with this id. */
export async function otherWithId(text: string, signal: AbortSignal): Promise<Named | undefined> {
  const id = endpointOf(text) ?? text;
  const request = { params: { path: { id } }, signal };
  const kinds: [possible: boolean, read: () => Promise<Named | undefined>][] = [
    [uuid.test(id) && maySome('outbox:job:view'), async () => {
      await ask(api.GET(`${base}/jobs/{id}`, request));
      return { icon: 'jobs', word: `job ${id}`, to: link('jobs', id) };
    }],
    [uuid.test(id) && may('outbox:webhook-endpoint:view'), async () => {
      const { name } = await ask(api.GET(`${base}/webhook-endpoints/{id}`, request));
      return { icon: 'webhooks', word: `webhook endpoint ${name}`, to: link('webhooks', id) };
    }],
    [uuid.test(id) && may('outbox:notification-rule:view'), async () => {
      const { name } = await ask(api.GET(`${base}/notification-rules/{id}`, request));
      return { icon: 'bell', word: `notification rule ${name}`, to: link('notifications', id) };
    }],
    [/^[0-9a-f]{16}$/.test(id), async () => {
      const { groups } = await ask(api.GET(`${base}/failure-groups`, { signal }));
      const group = groups.find((g) => g.fingerprint === id);
      return group && { icon: 'failures', word: `failures of ${group.eventType}`, to: link('failures', { consumer: group.consumer, eventType: group.eventType }) };
    }],
    [!uuid.test(id) && may('outbox:event:view') && /^[\w.:-]+$/.test(id), async () => {
      await ask(api.GET(`${base}/recurring-events/{id}`, request));
      return { icon: 'clock', word: `recurring event ${id}`, to: link('scheduled', id, { tab: 'recurring' }) };
    }],
  ];
  const found = await Promise.all(kinds.filter(([possible]) => possible).map(([, read]) => read().catch(() => undefined)));
  return found.find(Boolean);
}
