import type { ComponentChildren, JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { pause, resume } from '../../actions/pause';
import { api, ask, type Schemas } from '../../api/client';
import { type Live, useLive } from '../../api/live';
import { inScope } from '../../api/outboxes';
import { Pane } from '../../parts/beside';
import { Chart } from '../../parts/chart';
import { staleSince } from '../../parts/freshness';
import { Causes, Diagnosis, hasCauses } from '../../parts/conditions';
import { CountList, eventsLink, failingText } from '../../parts/counts';
import { oldestWait } from '../../parts/health';
import { displayName } from '../../parts/names';
import { Part } from '../../parts/states';
import { Mark } from '../../parts/status';
import { endpointOf } from '../../parts/subscriptions';
import { Ago, At } from '../../parts/when';
import { link, place } from '../../router';
import { may, maySome, scopeOf, caller } from '../../session';
import { clock, exactSpan, minute, now, second } from '../../time';
import { count, number } from '../../words';
import { sentenceOf } from '../audit-words';
import type { Endpoint } from '../webhooks/endpoints';
import { Blocked } from './blocked';
import { type Row, rowOf } from './condition';
import { Fails } from './fails';
import { Notices } from './notices';
import { Pace } from './pace';
import { Runs } from './service';
import { SlotHolders, Tenants } from './tenants';

interface Props { name: string; endpoint: Endpoint | undefined; changed: () => void }

/** One subscription: what is the matter, what helps, and who did what to it. */
export function SubscriptionPane({ name, endpoint, changed }: Props): JSX.Element {
  const live = useLive(`subscription ${name}`, (signal) => ask(api.GET('/api/v1/admin/outbox/subscriptions/{name}', { params: { path: { name } }, signal, ...inScope() })));
  const query = place.value.query;
  const again = () => {
    live.again();
    changed();
  };
  const row = live.value && rowOf(live.value, endpoint);
  return (
    <Pane name={displayName(name)} text={row && <Matter row={row} />} back={{ href: link('subscriptions', { show: query.get('show') ?? '', q: query.get('q') ?? '', service: query.get('service') ?? '' }), word: 'Subscribers' }} live={live}>
      {live.error?.status === 404 && !live.value
        ? <p class="dim">Subscriber not found.</p>
        : <Part live={live} what="this subscriber">{() => row && (row.sub.withheld ? <Outline sub={row.sub} /> : <Whole row={row} again={again} />)}</Part>}
    </Pane>
  );
}

/** What a team sees of another's subscriber. */
function Outline({ sub }: { sub: Row['sub'] }): JSX.Element {
  return <><CountList sub={sub} /><p class="dim">{caller()} shows only the state and counts of this subscriber.</p></>;
}

function Whole({ row, again: readAgain }: { row: Row; again: () => void }): JSX.Element {
  const { sub, endpoint } = row;
  const audit = useAudit(sub.name);
  const again = () => {
    readAgain();
    audit.again();
  };
  const stalled = sub.health?.conditions?.some((c) => c.state === 'stalled'); // then the buttons of its runs are what helps
  const runs = <Runs all={sub.running ?? []} of={scopeOf(sub)} again={again} />;
  return (
    <>
      {sub.paused && <PausedBy audit={audit} />}
      <Notices sub={sub} />
      {stalled && runs}
      <div class="btns">
        {row.counts.exhausted > 0 && <a class={`btn ${sub.paused ? '' : 'btn-main'}`} href={link('failures', { handler: sub.name, show: 'exhausted' })}>Review and replay</a>}
        {sub.paused || sub.awaitsEmptying
          ? <ActButton main permission="outbox:subscription:update" of={scopeOf(sub)} onClick={() => resume(sub.name, again, row.name)}>Resume…</ActButton>
          : <ActButton icon="pause" permission="outbox:subscription:update" of={scopeOf(sub)} not={!sub.exists && 'This subscriber was removed.'} onClick={() => pause(sub.name, again, row.name)}>Pause…</ActButton>}
        {endpoint && <a class="btn" href={link('webhooks', endpoint.id)}>View endpoint</a>}
        {sub.kind === 'owner' && <a class="btn btn-quiet" href={eventsLink({ consumer: sub.consumers })}>View events</a>}
        <a class="btn btn-quiet" href={link('dead-letters', { subscription: sub.name })}>View dead letters</a>
      </div>
      <Diagnosis health={sub.health} except={toldOtherwise} sub={sub} />
      <CountList sub={sub} />
      <Pace sub={sub} />
      <SlotHolders sub={sub} />
      {!stalled && runs}
      <Blocked sub={sub} again={again} />
      {maySome('outbox:event:view') && <Fails sub={sub} />}
      <Tenants sub={sub} />
      <LastHour subscription={sub.name} />
      <Facts row={row} />
      {sub.settings?.map((s, _, all) => <Settings key={s.instances[0]} of={s} differ={all.length > 1} />)}
      {may('outbox:audit:view') && <People audit={audit} name={sub.name} />}
    </>
  );
}

const toldOtherwise = ['paused', 'disabled', 'failing', 'retrying', 'blocked', 'hung'];

function Matter({ row }: { row: Row }): JSX.Element {
  const sentence = standstill(row) ?? (hasCauses(row.sub.health, toldOtherwise) ? failing(row) : progress(row));
  return (
    <>
      <p><Mark shape={row.condition.shape}>{row.condition.word}</Mark>{row.counts.waiting > 0 && oldestWait(row.sub.health) && <span class="dim"> The oldest event has waited {oldestWait(row.sub.health)}.</span>}</p>
      <p class="dim">{row.sub.title && !endpointOf(row.sub.name) && `It ${row.sub.title}. `}{sentence}</p>
      <Causes health={row.sub.health} except={toldOtherwise} sub={row.sub} />
    </>
  );
}

function failing({ counts }: Row): string {
  return failingText(counts) && `${failingText(counts)}. `;
}

/** The events that are not handled yet, in a sentence or two. */
function progress(row: Row, none = 'All events are handled.'): string {
  const { counts } = row;
  const are = (n: number, state: string) => n > 0 && `${count(n, 'event')} ${n === 1 ? 'is' : 'are'} ${state}.`;
  const rest = [are(counts.waiting + counts.withoutCopy, 'waiting'), are(counts.running, 'running'), are(counts.postponed, 'postponed')].filter(Boolean).join(' ');
  return failing(row) || rest ? failing(row) + (rest || (counts.incomplete ? '' : 'No events are waiting.')) : counts.incomplete ? 'Its events could not be counted.' : none;
}

/** Why it takes no events, if somebody has stopped it. */
function standstill(row: Row): string | undefined {
  const { sub, endpoint } = row;
  const wait = progress(row, 'No events are waiting.');
  if (!sub.exists) return 'This subscriber was removed and receives no events.';
  if (sub.awaitsEmptying) return `A rebuild waits for you: empty the read model of ${sub.awaitsEmptying.join(' and ')}, then resume.`;
  if (sub.paused) return `Paused${sub.pausedUntil ? ` until ${clock(sub.pausedUntil)}, when it resumes automatically` : ''}. ${wait}`;
  return endpoint && !endpoint.enabled ? `Its webhook endpoint is disabled. ${wait}` : undefined;
}

type Audit = Schemas['AuditPage'];

function useAudit(name: string): Live<Audit> {
  const allowed = may('outbox:audit:view');
  return useLive<Audit>(`audit ${name}`, async (signal) => (allowed ? ask(api.GET('/api/v1/admin/outbox/audit', { params: { query: { target: name, limit: 5, outcome: 'ok' } }, signal })) : { items: [] }));
}

function PausedBy({ audit }: { audit: Live<Audit> }): JSX.Element | null {
  const last = audit.value?.items.find((e) => e.action === 'pauseSubscription');
  return last ? <p class="who">Paused by {last.actor || 'an operator'} <Ago at={last.at} /> ago{last.reason ? <>: <q>{last.reason}</q></> : '.'}</p> : null;
}

export function LastHour({ subscription }: { subscription: string }): JSX.Element {
  const live = useLive(`rates ${subscription}`, (signal) => ask(api.GET('/api/v1/admin/outbox/rates', { params: { query: { subscription } }, signal })), { every: 15 * second });
  return (
    <section class="sec" aria-label="Last hour">
      <Part live={live} what="the last hour" rows={2}>{({ items }) => {
        const last = items.at(-1);
        if (!last) return <p class="dim">Collecting the first minute of data.</p>;
        const sum = items.reduce((n, r) => n + r.handled, 0);
        const minutes = Math.floor((Math.max(now.value, Date.parse(last.at)) - Date.parse(items[0]?.at ?? last.at)) / minute) + 1; // fewer if the admin server is new
        const period = minutes >= 59 ? 'last hour' : minutes > 1 ? `last ${minutes} minutes` : 'last minute';
        return (
          <Chart
            label="Events handled and left in NATS per minute in the last hour" unit={staleSince(last.at) ?? ''} at={items.map((r) => Date.parse(r.at) / second)}
            title={<><a><b>{number(sum)}</b> handled, {period}</a> <a><b>{number(Math.max(...items.map((r) => r.lag)))}</b> in NATS at most</a></>}
            lines={[{ word: 'handled', values: items.map((r) => r.handled), kind: 'area', colour: '--accent' }, { word: 'in NATS', values: items.map((r) => r.lag), kind: 'dashed', colour: '--text-3' }]}
          />
        );
      }}</Part>
    </section>
  );
}

function Facts({ row: { sub, endpoint } }: { row: Row }): JSX.Element {
  const facts: [string, ComponentChildren][] = [
    ['Events addressed to', sub.consumers.join() !== sub.name && sub.consumers.join(', ')],
    ['Event types', (endpoint ? endpoint.eventTypes : (sub.eventTypes ?? [])).map((t) => (t === '*' ? 'all types' : t)).join(', ')],
    ['Kind', sub.kind !== 'owner' && 'Webhook queue: its result does not set an event’s status'],
    ['Order', sub.ordered && 'One event of an aggregate at a time'],
    ['Fair by', sub.fairBy],
    ['Service', sub.service && <a class="link" href={link('subscriptions', { service: sub.service })}>{sub.service}</a>],
    ['Processes', number(sub.processes ?? 0)],
    ['Version', sub.versions && `jetmesh ${sub.versions.join(', ')}`],
    ['Acknowledged up to', sub.floor ? `message ${number(sub.floor)}` : ''],
    ['Internal name', endpoint && sub.name],
  ];
  return <FactList facts={facts} />;
}

/** The settings of some processes. During a deploy, those of the others may differ. */
function Settings({ of: s, differ }: { of: Schemas['SubscriptionSettings']; differ: boolean }): JSX.Element {
  const [first = '', ...others] = s.instances;
  const facts: [string, ComponentChildren][] = [
    ['In process', differ && first + (others.length > 0 ? ` and ${count(others.length, 'other')}` : '')],
    ['Timeout', s.timeoutSeconds && exactSpan(s.timeoutSeconds)],
    ['Retry for', s.retryForSeconds && exactSpan(s.retryForSeconds)],
    ['Max attempts', number(s.maxAttempts)],
    ['Concurrency', `${number(s.concurrency)} per process${s.sharedConnections ? `, on ${count(s.sharedConnections, 'shared connection')}` : ''}`],
    ['Limit', [s.limitConcurrency && `${number(s.limitConcurrency)} at once`, s.limitRate && `${count(s.limitRate, 'start')} in ${exactSpan(s.limitPerSeconds ?? 1)}`].filter(Boolean).join(', ')],
  ];
  return (
    <section class="sec" aria-label={differ ? `Settings in ${first}` : 'Settings'}>
      <div class="sec-head"><h3>Settings</h3></div>
      <FactList facts={facts} />
    </section>
  );
}

function FactList({ facts }: { facts: [string, ComponentChildren][] }): JSX.Element {
  return <dl class="kv">{facts.filter(([, value]) => value).map(([word, value]) => <><dt key={word}>{word}</dt><dd>{value}</dd></>)}</dl>;
}

function People({ audit, name }: { audit: Live<Audit>; name: string }): JSX.Element {
  return (
    <section class="sec" aria-label="Recent activity">
      <div class="sec-head"><h3>Recent activity</h3><a class="link end" href={link('audit', { target: name })}>Audit log</a></div>
      <Part live={audit} what="the audit log" rows={2}>{({ items }) => items.length
        ? <ul class="log">{items.map((e) => <li key={e.seq}><At at={e.at} /><span>{sentenceOf({ ...e, target: '' })}</span></li>)}</ul>
        : <p class="dim">No activity yet.</p>}
      </Part>
    </section>
  );
}
