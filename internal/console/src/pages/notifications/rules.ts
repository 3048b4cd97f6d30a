import type { Schemas } from '../../api/client';
import { exactSpan } from '../../time';
import { list } from '../../words';

export type Rule = Schemas['NotificationRule'];
export type Input = Schemas['NotificationRuleInput'];
export type Receiver = Schemas['NotificationReceiver'];

/** What rules can tell of. */
export const sources: Record<string, string> = {
  all: 'anything needs attention', 'outbox.dispatch-failed': 'an event fails', 'outbox.compensation-command.failed': 'a command fails', 'saga.dead': 'a saga could not be undone',
  'webhook.endpoint-disabled': 'a webhook endpoint is failing or disabled', 'subscription.unserved': 'a subscriber has no running process',
  'subscription.unhealthy': 'a subscriber is far behind or stuck', 'relay.stalled': 'events are not being sent',
  'outbox.unhealthy': 'the overview shows any other problem',
};

/** "an event fails at mail", "a command of type refund fails". */
export function occasion(r: Pick<Rule, 'source' | 'consumer' | 'type'>): string {
  return `${sources[r.source] ?? r.source}${r.consumer ? ` in ${r.consumer}` : ''}${r.type ? ` (type ${r.type})` : ''}`;
}

const services: Record<string, string> = { slack: 'Slack', teams: 'Teams', pagerduty: 'PagerDuty' };

export function receiverName(to: Pick<Receiver, 'target' | 'format'> & { kind: string }): string {
  return to.kind === 'subject' ? `the NATS subject ${to.target || 'named after the source'}` : (services[to.format ?? ''] ?? to.target ?? to.kind);
}

const forPeople = (to: Receiver) => to.kind === 'email' || (to.kind === 'webhook' && (to.format ?? 'json') !== 'json');

/** Who gets what, and how often. */
export function sentence(r: Rule): string {
  if (r.receivers.length === 0) return `This rule has no receivers, so nobody is notified when ${occasion(r)}.`;
  const every = exactSpan(r.dedupeWindowSeconds);
  const get = (to: Receiver[], what: string) => (to.length > 0 ? [`${list(to.map(receiverName))} ${to.length === 1 ? 'gets' : 'get'} ${what}`] : []);
  const parts = [
    ...get(r.receivers.filter(forPeople), `one alert per incident, with updates at least ${every} apart`),
    ...get(r.receivers.filter((to) => !forPeople(to)), `each failure, at most once every ${every}`),
  ];
  return `When ${occasion(r)}, ${parts.join('; ')}.`;
}

/** What the API takes in the place of a rule. */
export function inputOf({ name, enabled, source, consumer, type, receivers, dedupeWindowSeconds }: Rule): Input {
  return { name, enabled, source, receivers, dedupeWindowSeconds, ...(consumer ? { consumer } : {}), ...(type ? { type } : {}) };
}
