import { api, ask, type Schemas } from '../api/client';
import { say } from '../frame/toast';
import { link } from '../router';
import { span } from '../time';

/** Sends a webhook endpoint a test event, and says what it answered. */
export async function ping(id: string, name: string): Promise<Schemas['WebhookAttempt'] | undefined> {
  say({ text: `Pinging ${name}…` });
  try {
    const a = await ask(api.POST('/api/v1/admin/outbox/webhook-endpoints/{id}/ping', { params: { path: { id } } }));
    say({
      text: a.succeeded ? `${name} responded with ${a.status ?? ''} in ${span(a.durationMs)}` : `${name}: ${a.error ?? a.errorCode ?? `response: ${a.status ?? 'nothing'}`}`,
      bad: !a.succeeded, then: { word: 'View', go: link('webhooks', id) },
    });
    return a;
  } catch (e) {
    say({ text: (e as Error).message, bad: true });
    return undefined;
  }
}
