import type { ComponentChildren, JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { pause, resume } from '../../actions/pause';
import { api, ask, type Schemas } from '../../api/client';
import { type Live, useLive } from '../../api/live';
import { Pane } from '../../parts/beside';
import { Chart } from '../../parts/chart';
import { staleSince } from '../../parts/freshness';
import { CountList, failingText } from '../../parts/counts';
import { Part } from '../../parts/states';
import { Mark } from '../../parts/status';
import { Ago, At } from '../../parts/when';
import { link, place } from '../../router';
import { may } from '../../session';
import { clock, second } from '../../time';
import { capital, count, number } from '../../words';
import { sentenceOf } from '../audit-words';
import type { Endpoint } from '../webhooks/endpoints';
import { Blocked } from './blocked';
import { type Row, rowOf } from './condition';
import { Fails } from './fails';
import { Notices } from './notices';

interface Props { name: string; endpoint: Endpoint | undefined; changed: () => void }

/** One subscription: what is the matter, what helps, and who did what to it. */
export function SubscriptionPane({ name, endpoint, changed }: Props): JSX.Element {
  const live = useLive(`subscription ${name}`, (signal) => ask(api.GET('/api/v1/admin/outbox/subscriptions/{name}', { params: { path: { name } }, signal })));
  const query = place.value.query;
  const again = () => {
    live.again();
    changed();
  };
  const row = live.value && rowOf(live.value, endpoint);
  return (
    <Pane name={endpoint?.name ?? name} text={row && <Matter row={row} />} back={{ href: link('subscriptions', { show: query.get('show') ?? '', q: query.get('q') ?? '' }), word: 'Subscriptions' }} live={live}>
      {live.error?.status === 404 && !live.value
        ? <p class="dim">There is no subscription of this name.</p>
        : <Part live={live} what="this subscription">{() => row && <Whole row={row} again={again} />}</Part>}
    </Pane>
  );
}

function Whole({ row, again: readAgain }: { row: Row; again: () => void }): JSX.Element {
  const { sub, endpoint } = row;
  const audit = useAudit(sub.name);
  const again = () => {
    readAgain();
    audit.again();
  };
  return (
    <>
      {sub.paused && <PausedBy audit={audit} />}
      <Notices sub={sub} />
      <div class="btns">
        {row.counts.exhausted > 0 && <a class={`btn ${sub.paused ? '' : 'btn-main'}`} href={link('failures', { handler: sub.name, show: 'exhausted' })}>Review and replay</a>}
        {sub.paused
          ? <ActButton main permission="outbox:subscription:update" onClick={() => resume(sub.name, again, row.name)}>Resume…</ActButton>
          : <ActButton icon="pause" permission="outbox:subscription:update" not={!sub.exists && 'It was removed.'} onClick={() => pause(sub.name, again, row.name)}>Pause…</ActButton>}
        {endpoint && <a class="btn" href={link('webhooks', endpoint.id)}>Its endpoint</a>}
        {sub.kind === 'owner' && <a class="btn btn-quiet" href={link('events', { consumer: sub.consumers })}>Its events</a>}
        <a class="btn btn-quiet" href={link('dead-letters', { subscription: sub.name })}>Its dead letters</a>
      </div>
      {sub.blockedAggregates && <Blocked sub={sub} aggregates={sub.blockedAggregates} total={row.counts.blockedAggregates} again={again} />}
      {may('outbox:event:view') && <Fails sub={sub} />}
      <CountList sub={sub} />
      <LastHour subscription={sub.name} />
      <Facts row={row} />
      {may('outbox:audit:view') && <People audit={audit} name={sub.name} />}
    </>
  );
}

function Matter({ row }: { row: Row }): JSX.Element {
  return (
    <>
      <p><Mark shape={row.condition.shape}>{row.condition.word}</Mark></p>
      <p class="dim">{row.sub.title && `It ${row.sub.title}. `}{matter(row)}</p>
    </>
  );
}

/** What is the matter, in a sentence. */
function matter({ sub, endpoint, counts }: Row): string {
  const { waiting, blockedAggregates } = counts;
  const failing = failingText(counts) && `${failingText(counts)}. `;
  const wait = failing + (waiting > 0 ? `${count(waiting, 'event')} ${waiting === 1 ? 'is' : 'are'} waiting.` : 'No events are waiting.');
  if (!sub.exists) return 'It was removed; nobody gets its events.';
  if (sub.paused) return `It is paused${sub.pausedUntil ? ` until ${clock(sub.pausedUntil)}, then it goes on by itself` : ''}. ${wait}`;
  if (endpoint && !endpoint.enabled) return `Its webhook endpoint is disabled. ${wait}`;
  if (!sub.processes && sub.lag > 0) return `No process runs it. ${wait}`;
  if (blockedAggregates > 0) return `${count(blockedAggregates, 'aggregate')} ${blockedAggregates === 1 ? 'is' : 'are'} blocked. ${wait}`;
  return failing || waiting > 0 ? wait : 'All events are handled.';
}

type Audit = Schemas['AuditPage'];

function useAudit(name: string): Live<Audit> {
  const allowed = may('outbox:audit:view');
  return useLive<Audit>(`audit ${name}`, async (signal) => (allowed ? ask(api.GET('/api/v1/admin/outbox/audit', { params: { query: { target: name, limit: 5, outcome: 'ok' } }, signal })) : { items: [] }));
}

function PausedBy({ audit }: { audit: Live<Audit> }): JSX.Element | null {
  const last = audit.value?.items.find((e) => e.action === 'pauseSubscription');
  return last ? <p class="who">{capital(last.actor || 'somebody')} paused it <Ago at={last.at} /> ago{last.reason ? <>: <q>{last.reason}</q></> : ', without a reason.'}</p> : null;
}

export function LastHour({ subscription }: { subscription: string }): JSX.Element {
  const live = useLive(`rates ${subscription}`, (signal) => ask(api.GET('/api/v1/admin/outbox/rates', { params: { query: { subscription } }, signal })), { every: 15 * second });
  return (
    <section class="sec" aria-label="The last hour">
      <Part live={live} what="the last hour" rows={2}>{({ items }) => {
        const last = items.at(-1);
        if (!last) return <p class="dim">Its first minute is being counted.</p>;
        return (
          <Chart
            label="Events handled in each minute of the last hour, and how many were not yet delivered at its end" unit={staleSince(last.at) ?? 'last hour'} at={items.map((r) => Date.parse(r.at) / second)}
            title={<><a><b>{number(last.handled)}</b> handled</a> <a><b>{number(last.lag)}</b> not yet delivered</a></>}
            lines={[{ word: 'handled', values: items.map((r) => r.handled), kind: 'area', colour: '--accent' }, { word: 'not yet delivered', values: items.map((r) => r.lag), kind: 'dashed', colour: '--text-3' }]}
          />
        );
      }}</Part>
    </section>
  );
}

function Facts({ row: { sub, endpoint } }: { row: Row }): JSX.Element {
  const facts: [string, ComponentChildren][] = [
    ['Consumers', sub.consumers.join(', ')],
    ['Handles', (endpoint ? endpoint.eventTypes : (sub.eventTypes ?? [])).map((t) => (t === '*' ? 'all types' : t)).join(', ')],
    ['Kind', sub.kind === 'owner' ? 'owner: its answer settles the event' : 'tap: it listens; its answer does not settle the event'],
    ['Processes', number(sub.processes ?? 0)],
    ['Version', sub.versions && `jetmesh ${sub.versions.join(', ')}`],
    ['Answered up to', sub.floor ? `message ${number(sub.floor)}` : ''],
    ['Name', endpoint && sub.name],
  ];
  return <dl class="kv">{facts.filter(([, value]) => value).map(([word, value]) => <><dt key={word}>{word}</dt><dd>{value}</dd></>)}</dl>;
}

function People({ audit, name }: { audit: Live<Audit>; name: string }): JSX.Element {
  return (
    <section class="sec" aria-label="What people did">
      <div class="sec-head"><h3>What people did</h3><a class="link end" href={link('audit', { target: name })}>Audit</a></div>
      <Part live={audit} what="the audit log" rows={2}>{({ items }) => items.length
        ? <ul class="log">{items.map((e) => <li key={e.seq}><At at={e.at} /><span>{sentenceOf({ ...e, target: '' })}</span></li>)}</ul>
        : <p class="dim">Nobody has paused it.</p>}
      </Part>
    </section>
  );
}
