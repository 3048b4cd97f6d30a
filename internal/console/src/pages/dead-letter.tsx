import '../style/failures.css';

import type { ComponentChildren, JSX } from 'preact';

import { ActButton } from '../actions/act';
import { discardLetter, replayLetter } from '../actions/letters';
import { api, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { other, several } from '../api/outboxes';
import { useKeys } from '../keys';
import { copy, Copy } from '../parts/copy';
import { Head } from '../parts/head';
import { Holds } from '../parts/held';
import { Icon, Sign } from '../parts/icon';
import { Headers, Payload } from '../parts/json';
import { displayName } from '../parts/names';
import { Failed, Loading } from '../parts/states';
import { endpointOf, useSubscriptions } from '../parts/subscriptions';
import { go, link } from '../router';
import { me, may } from '../session';
import { clock, exactClock, span } from '../time';
import { count } from '../words';

type Letter = Schemas['DeadLetter'];

/** One dead letter, whole: why its event is exhausted, and what was in it. */
export function DeadLetterPage({ id }: { id: string }): JSX.Element {
  const seq = Number(id);
  const live = useLive(`dead letter ${id}`, (signal) => ask(api.GET('/api/v1/admin/outbox/dead-letters/{seq}', { params: { path: { seq } }, signal })), { every: 0 });
  const d = live.value;
  return (
    <>
      <nav aria-label="Back"><a class="link back" href={link('dead-letters')}><Icon name="left" />Dead letters</a></nav>
      {d && <Whole letter={d} />}
      {!d && live.error?.status === 404 && (
        <Head tab="Dead letter" title={`Dead letter ${id} not found`} text={<>It was replayed, discarded or purged. The {may('outbox:audit:view') ? <a class="link" href={link('audit', { target: id })}>audit log</a> : 'audit log'} lists replays and discards.</>} />
      )}
      {!d && live.error && live.error.status !== 404 && <><Head tab="Dead letter" title={`Dead letter ${id}`} /><h2 class="vh">Error</h2><Failed what="the dead letter" error={live.error} again={live.again} /></>}
      {!d && !live.error && <Loading />}
    </>
  );
}

function Whole({ letter: d }: { letter: Letter }): JSX.Element {
  const leave = () => go(link('dead-letters'), 'replace');
  const sub = useSubscriptions(0).value?.find((s) => s.name === d.subscription);
  const of = sub?.kind !== 'owner' && endpointOf(d.subscription) ? [] : [d.consumer];
  useKeys({ r: () => replayLetter(d, leave), s: () => discardLetter(d, leave), y: () => void copy(d.eventId, 'the event id') });
  return (
    <>
      <Head
        tab={`${d.eventType}, dead letter`} shape="dead" title={<>{d.eventType} <span class="faint">in {displayName(d.subscription)}</span></>}
        text={`Exhausted in ${displayName(d.subscription)} at ${clock(d.diedAt)}, after ${count(d.retryCount, 'attempt')}.`}
      />
      <Holds sub={sub} eventId={d.eventId} />
      <div class="cols cols-side">
        <div class="stack">
          <pre class="error-text" tabIndex={0}>{d.errorMessage ?? d.errorCode}</pre>
          <Payload of={d} />
          <Attempts letter={d} />
          <Headers of={d} />
        </div>
        <div class="stack">
          <div class="acts">
            <ActButton main icon="replay" permission="outbox:dead-letter:replay" of={of} onClick={() => replayLetter(d, leave)}>Replay…</ActButton>
            <ActButton permission="outbox:dead-letter:discard" of={of} onClick={() => discardLetter(d, leave)}>Discard…</ActButton>
          </div>
          <Facts letter={d} />
        </div>
      </div>
    </>
  );
}

function Attempts({ letter: d }: { letter: Letter }): JSX.Element | null {
  const attempts = d.attempts ?? [];
  if (attempts.length === 0) return null;
  return (
    <section class="sec" aria-labelledby="attempts">
      <div class="sec-head"><h2 id="attempts">Attempts</h2>{attempts.length < d.retryCount && <span class="faint">last {attempts.length} of {d.retryCount}</span>}</div>
      <ol class="life">
        {attempts.map((a) => (
          <li key={`${a.generation ?? 0} ${a.attempt}`}>
            <time dateTime={a.startedAt}>{a.startedAt && exactClock(a.startedAt)}</time><Sign shape="failed" />
            <span>Attempt {a.attempt}{a.instance && <span class="faint"> on {a.instance}</span>}
              {a.errorMessage !== d.errorMessage && <pre class="error-text">{a.errorMessage ?? a.errorCode}</pre>}
              {a.stack && <details><summary>Stack trace</summary><pre class="json" tabIndex={0}>{a.stack}</pre></details>}
            </span>
            <span class="took">{a.durationMs !== undefined && span(a.durationMs)}</span>
          </li>
        ))}
      </ol>
    </section>
  );
}

function Facts({ letter: d }: { letter: Letter }): JSX.Element {
  const trace = d.traceId && me.value?.traceUrl?.replace('{traceId}', encodeURIComponent(d.traceId));
  const outbox = other(d.outbox);
  const facts: [string, ComponentChildren][] = [
    ['Event', <><a class="link" href={link('events', d.eventId, { outbox })}>{d.eventId}</a> <Copy text={d.eventId} what="the event id" /></>],
    [d.aggregateType ?? 'Aggregate', d.aggregateId && <a class="link" href={link('events', { outbox, aggregateType: d.aggregateType, aggregateId: d.aggregateId })}>{d.aggregateId}</a>],
    ['Outbox', several.value && d.outbox],
    ['Addressed to', d.consumer !== d.subscription && d.consumer],
    ['Subscriber', <a class="link" href={link('subscriptions', d.subscription)}>{displayName(d.subscription)}</a>],
    ['Error code', d.errorCode],
    ['Idempotency key', d.idempotencyKey],
    ['Trace', d.traceId && (trace ? <a class="link" href={trace} target="_blank" rel="noreferrer">{d.traceId}</a> : <>{d.traceId} <Copy text={d.traceId} what="the trace id" /></>)],
    ['Number', String(d.seq)],
  ];
  return <dl class="kv">{facts.filter(([, value]) => value).map(([name, value]) => <><dt key={name}>{name}</dt><dd>{value}</dd></>)}</dl>;
}
