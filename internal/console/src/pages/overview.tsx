import type { JSX } from 'preact';

import { JobView } from '../actions/jobs';
import { api, ask, type Problem, type Schemas } from '../api/client';
import { type Live, useLive } from '../api/live';
import { everywhere, wholeMesh } from '../api/outboxes';
import { OutageEffects } from '../frame/outage';
import { away, overview, type Overview as Answer } from '../frame/status';
import { Chart } from '../parts/chart';
import { staleSince } from '../parts/freshness';
import type { Shape } from '../parts/icon';
import { Head } from '../parts/head';
import { OnlyOne, Unanswered } from '../parts/outboxes';
import { endpointOf, useCountedSubscriptions } from '../parts/subscriptions';
import { Failed, Loading, Part } from '../parts/states';
import { At } from '../parts/when';
import { go, link } from '../router';
import { caller, may, maySome } from '../session';
import { minute, now, second } from '../time';
import { count, number } from '../words';
import { Flow } from './overview/flow';
import { History } from './overview/history';
import { headline, Needs, needsOf } from './overview/needs';
import { Outboxes } from './overview/outboxes';
import { useEndpointNames } from './webhooks/endpoints';
import { sentenceOf } from './audit-words';

const shapes: Record<Answer['state'], Shape> = { ok: 'done', retrying: 'failed', attention: 'dead', away: 'dead' };

/** Is anything wrong, since when, where, and what do I press? */
export function Overview(): JSX.Element {
  return wholeMesh.value ? <OfAll /> : <Page live={overview.value} />;
}

function OfAll(): JSX.Element {
  const live = useLive('overview of all', (signal) => ask(api.GET('/api/v1/admin/outbox/overview', { signal, ...everywhere() })), { every: 2 * second });
  return <Page live={live} />;
}

function Page({ live }: { live: Live<Answer> | undefined }): JSX.Element {
  const seen = maySome('outbox:subscription:view');
  const rates = useLive('rates', async (signal) => (seen ? ask(api.GET('/api/v1/admin/outbox/rates', { signal })) : { items: [] }), { every: 15 * second });
  const subs = useCountedSubscriptions((wholeMesh.value ? 5 : 2) * second);
  const endpoints = useEndpointNames(live?.value?.causes.some((c) => endpointOf(c.subscription)) ?? false);
  const o = live?.value;
  if (!live || !o) return <Nothing error={live?.error} again={live?.again} />;
  const causes = needsOf(o.problems ?? o.causes, endpoints);
  const flow = (list: readonly Schemas['Subscription'][] | undefined) => <Flow overview={o} subscriptions={list} rate={rates.value?.items.at(-1)} />;
  return (
    <>
      <Head tab={o.state === 'attention' && causes[0] ? headline(causes[0]) : o.verdict.replace(/\.$/, '')} shape={shapes[o.state]} title={<span role="status">{o.verdict}</span>} text={explain(o)} live={live} />
      <OnlyOne />
      <Unanswered of={o.asked} brief />
      <Needs needs={causes} subscriptions={subs.value ?? []} again={() => { live.again(); subs.again(); }} />
      <OutageEffects />
      <Outboxes asked={o.asked} />
      {!seen && <p class="dim">{caller()} cannot view subscribers, so the pipeline and throughput are hidden.</p>}
      {seen && (away().some((s) => s.name === 'NATS') ? flow(subs.value) : <Part live={subs} what="the subscribers">{flow}</Part>)}
      {may('outbox:event:view') && <History />}
      {seen && <Rates live={rates} />}
      <div class="cols cols-2">
        {maySome('outbox:job:view') && <Jobs />}
        {may('outbox:audit:view') && <Audit />}
      </div>
    </>
  );
}

/** Before the first answer. */
function Nothing({ error, again }: { error: Problem | undefined; again: (() => void) | undefined }): JSX.Element {
  if (!error || !again) return <Loading />;
  return <><Head tab="Overview" title="Overview" /><Failed what="the overview" error={error} again={again} /></>;
}

function explain(o: Answer): string {
  const ofSubscribers = o.subscribers && (o.state === 'attention' || o.state === 'away' ? `Only these subscribers were checked: ${o.subscribers.join(', ')}.` : ''); // a calm verdict says so itself
  const withheld = ofSubscribers ?? (o.withheld?.length ? `Problems may be missing. ${caller()} lacks ${o.withheld.join(', ')}.` : undefined);
  if (o.state === 'ok') return withheld ?? 'Nothing needs attention.';
  const totals = o.problemTotals ?? o.causeTotals;
  const needed = totals?.reduce((n, t) => n + t.needsPerson, 0) ?? 0;
  const others = totals?.reduce((n, t) => n + t.ongoing, 0) ?? 0;
  return [
    needed > 0 && o.state !== 'attention' && `${count(needed, 'problem')} ${needed === 1 ? 'needs' : 'need'} attention.`,
    others > 0 && o.state !== 'retrying' && `${count(others, 'other problem')} may resolve automatically.`,
    withheld,
  ].filter(Boolean).join(' ');
}

/** What subscriptions did in the last hour, minute by minute. */
function Rates({ live }: { live: Live<Schemas['RateList']> }): JSX.Element {
  return (
    <section class="sec" aria-labelledby="rates">
      <div class="sec-head"><h2 id="rates">Throughput</h2><span class="faint not-small">drag across a chart to list its events</span></div>
      <Part live={live} what="the rates">{({ items }) => {
        const last = items.at(-1);
        if (!last) return <p class="dim">{away().length > 0 ? 'No data while a server is down.' : 'Collecting the first minute of data.'}</p>;
        const at = items.map((r) => Date.parse(r.at) / second);
        const range = (from: Date, to: Date) => go(link('events', { createdFrom: from.toISOString(), createdTo: to.toISOString() }));
        const old = staleSince(last.at);
        return (
          <div class="cols cols-2">
            <Chart
              label="Events written and handled per minute" unit={old ?? 'per minute'} at={at} onRange={range} title={<><a><b>{number(last.written)}</b> written</a> <a><b>{number(last.handled)}</b> handled</a></>}
              lines={[{ word: 'written', values: items.map((r) => r.written), kind: 'area', colour: '--accent' }, { word: 'handled', values: items.map((r) => r.handled), kind: 'dashed', colour: '--text-3' }]}
            />
            <Chart
              label="Events in NATS at the end of each minute" unit={old ?? 'backlog'} at={at} title={<a><b>{number(last.lag)}</b> in NATS</a>}
              lines={[{ word: 'in NATS', values: items.map((r) => r.lag), kind: 'area', colour: '--accent' }]}
            />
          </div>
        );
      }}</Part>
    </section>
  );
}

function Jobs(): JSX.Element {
  const live = useLive('jobs', (signal) => ask(api.GET('/api/v1/admin/outbox/jobs', { params: { query: { limit: 5 } }, signal })));
  return (
    <section class="sec" aria-labelledby="work">
      <div class="sec-head"><h2 id="work">Recent jobs</h2><a class="link end" href={link('jobs')}>All jobs</a></div>
      <Part live={live} what="the jobs" rows={2}>{({ items }) => {
        const fresh = items.filter((j) => !j.finishedAt || now.value - Date.parse(j.finishedAt) < 10 * minute);
        return fresh.length ? <div class="jobs">{fresh.map((j) => <JobView key={j.id} job={j} changed={live.again} />)}</div> : <p class="dim">No job has run in the last ten minutes.</p>;
      }}</Part>
    </section>
  );
}

function Audit(): JSX.Element {
  const live = useLive('audit', (signal) => ask(api.GET('/api/v1/admin/outbox/audit', { params: { query: { limit: 5, outcome: 'ok' } }, signal })));
  return (
    <section class="sec" aria-labelledby="people">
      <div class="sec-head"><h2 id="people">Recent activity</h2><a class="link end" href={link('audit')}>Audit log</a></div>
      <Part live={live} what="the audit log" rows={2}>{({ items }) => items.length
        ? <ul class="log">{items.map((e) => <li key={e.seq}><At at={e.at} /><span class="clip">{sentenceOf(e)}</span></li>)}</ul>
        : <p class="dim">No activity yet.</p>}
      </Part>
    </section>
  );
}
