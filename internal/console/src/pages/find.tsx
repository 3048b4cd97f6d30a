import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

import { type Live, useLive } from '../api/live';
import { unanswered } from '../api/outboxes';
import { show } from '../frame/dialog';
import { cleaned, Palette } from '../frame/palette';
import { Head } from '../parts/head';
import { type Found, lookUp, recordsOf } from '../parts/found';
import { Sign } from '../parts/icon';
import { OutboxTag, Unanswered } from '../parts/outboxes';
import { seesOnlyOwnEvents } from '../parts/owntrace';
import { Part, State } from '../parts/states';
import { useSubscriptions } from '../parts/subscriptions';
import { Requests, useTree } from '../parts/tree';
import { Ago } from '../parts/when';
import { go, link, place } from '../router';
import { second } from '../time';
import { count } from '../words';
import { answerOf } from './find/answer';
import { InPayloads } from './find/payloads';
import { Life } from './records/life';
import { momentsOf } from './records/moments';
import { Incomplete } from './records/page';
import { Strip } from './records/strip';
import '../style/records.css';

/** Where notifications and pasted ids lead: to the record, or to all that have to do with the id. */
export function Find(): JSX.Element | null {
  const id = cleaned(place.value.query.get('id') ?? '');
  useEffect(() => {
    if (!id) go(link(), 'replace');
  }, [id]);
  return id ? <All key={id} id={id} /> : null;
}

function All({ id }: { id: string }): JSX.Element {
  const live = useLive(`trace ${id}`, (signal) => lookUp(id, signal));
  const found = live.value && recordsOf(live.value);
  const first = found?.[0];
  const whole = unanswered(live.value?.asked).length === 0; // a missing outbox may have more
  const only = found?.find((r) => r.id === id) ?? (whole && found?.every((r) => r === first || (r.copyOf === first?.id && r.rank === 2)) ? first : undefined);
  const also = live.value?.also;
  const to = also === undefined ? only?.to : whole && found?.length === 0 ? also.to : undefined;
  useEffect(() => {
    if (to) go(to, 'replace');
  }, [to]);

  if (to) return <Head tab="Search" title={id} />;
  if (live.error?.status === 404 && !found) {
    return (
      <>
        <Head tab="Search" title={<>Search for <span class="mono">{id}</span></>} />
        <InPayloads text={id} />
        <State icon="search" title="Nothing has this id">
          <p>The search covers the ids of {seesOnlyOwnEvents() ? 'your subscribers’ events, their aggregates' : 'events, commands, sagas, aggregates'} and traces, idempotency keys, and the numbers of dead letters. It does not look inside headers or hidden fields.</p>
          <p>Try the whole id in its exact case, or the aggregate that the events are about, such as <code>order/O-1</code>. Handled and skipped events are purged after their retention.</p>
          {live.error.message.includes('also not searched') && <p>{live.error.message}</p>}
          <div class="btns">
            <button class="btn" type="button" onClick={() => show(<Palette start={id} />)}>Search again</button>
            <a class="btn" href={link('failures', { errorText: id })}>Search errors</a>
          </div>
        </State>
      </>
    );
  }
  return <Results id={id} live={live} found={found} />;
}

function Results({ id, live, found }: { id: string; live: Live<Awaited<ReturnType<typeof lookUp>>>; found: readonly Found[] | undefined }): JSX.Element {
  const tree = useTree(found?.length ? id : '');
  const states = found?.map((r) => r.status).join();
  const seen = useRef(states);
  useEffect(() => {
    if (seen.current && seen.current !== states) tree.again(); // its own pace may be slower
    seen.current = states;
  });
  const subscriptions = useSubscriptions(30 * second).value ?? [];
  const also = live.value?.also;
  const running = new Set(tree.value?.nodes.filter((n) => n.running).map((n) => n.recordId));
  const withRuns = (all: readonly Found[]) => all.map((r): Found => (running.has(r.id) ? { ...r, status: 'running', shape: 'running' } : r));
  const answer = found && live.value && tree.value?.nodes.length ? answerOf({ id, records: found, trace: live.value, tree: tree.value, subscriptions }) : undefined;
  return (
    <>
      <Head tab={`Related to ${id}`} title={answer?.sentence ?? <>Everything related to <span class="mono">{id}</span></>} shape={answer?.shape} live={live} text={found && summary(withRuns(found))}>
        {answer?.action && <a class={`btn ${answer.shape === 'dead' ? 'btn-main' : ''}`} href={answer.action.to}>{answer.action.word}</a>}
      </Head>
      <Unanswered of={live.value?.asked} />
      <Part live={live} what="the results">{(trace) => {
        if (trace.items.length === 0 && also === undefined) return null;
        const moments = momentsOf(trace);
        return (
          <>
            {also && <p>See also <a class="link" href={also.to}>{also.word}</a>.</p>}
            <Requests live={tree} trace={trace} />
            <Incomplete what={trace.incomplete} />
            <details class="fold" open={seesOnlyOwnEvents() || (!tree.value && tree.error !== undefined)}>
              <summary class="link">All records, and the timeline</summary>
              <div class="stack">
                <Records all={withRuns(recordsOf(trace))} />
                <Strip moments={moments} />
                <section class="sec" aria-labelledby="life">
                  <div class="sec-head"><h2 id="life">Timeline</h2></div>
                  <Life moments={moments} />
                </section>
              </div>
            </details>
          </>
        );
      }}</Part>
    </>
  );
}

const counted: Record<string, string> = { 'taps only': 'sent to taps', delivered: 'sent to taps', 'no subscribers': 'without subscribers' };

/** "3 records: 1 exhausted, 2 handled." */
function summary(found: readonly Found[]): string {
  if (found.length === 0) return 'No records in the outboxes that answered.';
  const states = [...Map.groupBy(found, (r) => counted[r.status] ?? r.status)].map(([state, all]) => `${all.length} ${state}`);
  return `${count(found.length, 'record')}: ${states.join(', ')}.`;
}

const mostAtFirst = 20;

function Records({ all }: { all: readonly Found[] }): JSX.Element {
  const [whole, setWhole] = useState(false);
  return (
    <section class="sec" aria-label="Records">
      <ul class="found">
        {(whole ? all : all.slice(0, mostAtFirst)).map((r) => (
          <li key={r.id} class={all.some((p) => p.id === r.copyOf) ? 'is-copy' : ''}><Sign shape={r.shape} label={r.status} /><a href={r.to}><b>{r.name}</b> <OutboxTag name={r.outbox} /></a><span class="dim clip">{r.text}</span><span class="dim">{r.status}</span><span class="faint num"><Ago at={r.at} /></span></li>
        ))}
      </ul>
      {!whole && all.length > mostAtFirst && <p class="pager"><button class="link" type="button" onClick={() => setWhole(true)}>Show all {all.length}</button></p>}
    </section>
  );
}
