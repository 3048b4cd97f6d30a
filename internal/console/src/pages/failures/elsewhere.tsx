import type { ComponentChildren, JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { many } from '../../actions/many';
import { other } from '../../api/outboxes';
import { displayName } from '../../parts/names';
import { scopeOfGroup } from '../../parts/owntrace';
import { endpointOf } from '../../parts/subscriptions';
import { Bar } from '../../parts/states';
import { link } from '../../router';
import { clock, minute, now, span } from '../../time';
import { count } from '../../words';
import { type Group, lettersOf, whichOf, withMix } from './groups';
import { type Endpoints, isDeleted } from './names';

interface Props {
  group: Group;
  subscription: string;
  endpoints: Endpoints;
  again: () => void;
}

/** Failures of webhook endpoints and other outboxes: their exhausted events can be replayed from dead letters; the rest is mended elsewhere, and this leads there. */
export function RemediesElsewhere({ group: g, subscription, endpoints, again }: Props): JSX.Element {
  const id = endpointOf(subscription);
  const endpoint = endpoints.get(subscription);
  const deleted = isDeleted(g, endpoints);
  const home = id ? undefined : homeOf(g);
  const dead = g.exhausted > 0 && <a class="btn" href={lettersOf(g)}>View {count(g.exhausted, 'dead letter')}</a>;
  const filter = { subscription, source: g.source, fingerprint: g.fingerprint, errorText: g.errorText, latest: true };
  const off = endpoint && !endpoint.enabled;
  const replay = () => many({ kind: 'replay dead letters', choice: { filter }, which: whichOf(g, displayName(subscription)), note: withMix(g, off ? `${endpoint.name} is disabled. The events will wait until it is enabled.` : undefined), after: again });
  const news = g.status === 'failed' && now.value - Date.parse(g.lastSeenAt) < 10 * minute;
  return (
    <>
      <Bar kind={news ? '' : 'is-info'} shape={news ? 'failed' : g.status === 'held' ? 'skipped' : 'running'}>{deleted ? 'This endpoint was deleted and no longer receives events.' : advice(g, id, endpoint)}</Bar>
      <div class="btns">
        {home && <a class="btn btn-main" href={home.href}>{home.word}</a>}
        {id && !deleted && <a class="btn btn-main" href={link('webhooks', id)}>View {endpoint?.name ?? 'endpoint'}</a>}
        {g.exhausted > 0 && !deleted && <ActButton icon="replay" main={!id && !home} permission="outbox:dead-letter:replay" of={scopeOfGroup(g)} onClick={replay}>{g.exhausted > 1 ? 'Replay all…' : 'Replay…'}</ActButton>}
        {dead}
        {!id && <a class="btn btn-quiet" href={link('subscriptions', subscription)}>View {subscription}</a>}
      </div>
    </>
  );
}

function advice(g: Group, id: string | undefined, endpoint: ReturnType<Endpoints['get']>): ComponentChildren {
  if (g.status === 'held') return `These events will be sent when ${endpoint?.name ?? 'the endpoint'} is enabled.`;
  const ago = `${span(now.value - Date.parse(g.lastSeenAt))} ago`;
  if (endpoint && !endpoint.enabled) return `${endpoint.name} is disabled${endpoint.enabledChangedAt ? ` (since ${clock(endpoint.enabledChangedAt)})` : ''}${endpoint.enabledReason ? `: ${endpoint.enabledReason}` : ''}.`;
  if (id) return `Last seen ${ago}. Open the endpoint to see its responses or send a ping.`;
  if (homeOf(g)) return `Last seen ${ago}. These events belong to ${other(g.source) ? `the outbox ${other(g.source) ?? ''}` : 'another outbox'}. Open them there to try one, or to skip them.`;
  return `Last seen ${ago}. ${g.exhausted > 0 ? 'Exhausted events can be replayed from their dead letters.' : 'Retries continue automatically.'}`;
}

/** Where the events of another outbox are opened. */
function homeOf(g: Group): { href: string; word: string } | undefined {
  const outbox = other(g.source);
  const { consumer, eventType, errorText, fingerprint, status, subscription = '', source = '' } = g;
  const query = { consumer, eventType, ...(errorText && { errorText }), fingerprint, status, subscription, source };
  if (outbox) return { href: link('failures', { outbox }, query), word: `Open in ${outbox}` };
  return g.consoleUrl ? { href: `${g.consoleUrl.replace(/\/$/, '')}/failures?${new URLSearchParams(query).toString()}`, word: 'Open its console' } : undefined;
}
