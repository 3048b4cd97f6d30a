import type { ComponentChildren, JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { pause, resume } from '../../actions/pause';
import { ping } from '../../actions/ping';
import type { Schemas } from '../../api/client';
import { isReachable, other } from '../../api/outboxes';
import type { Cause } from '../../frame/status';
import { briefOf, Remedy } from '../../parts/conditions';
import { countsOf, eventsLink, failingText, sumOf } from '../../parts/counts';
import { Sign } from '../../parts/icon';
import { displayName } from '../../parts/names';
import { OutboxTag } from '../../parts/outboxes';
import { seesOnlyOwnEvents } from '../../parts/owntrace';
import { called, endpointOf } from '../../parts/subscriptions';
import { link, root } from '../../router';
import { arePostponed, isBlocked, isDoctors, isHeld, isOverdue, isRecurring, isStoppedService, runbookOf } from '../../runbook';
import { may, scopeOf } from '../../session';
import { clock, now, span, withTimes } from '../../time';
import { capital, count, gist } from '../../words';
import { type Endpoint, topicsConsumer } from '../webhooks/endpoints';

type Subscription = Schemas['Subscription'];

/** A cause, with the name that people know its subscription by. Of causes that share a remedy, only the first has it. */
export type Need = Cause & { who: string };

export function needsOf(causes: readonly Cause[], endpoints: ReadonlyMap<string, Endpoint>): Need[] {
  return causes.map((c, i) => {
    const endpoint = c.endpointId || endpointOf(c.subscription) ? endpoints.get(c.subscription ?? '') : undefined;
    const who = endpoint?.name ?? (endpointOf(c.subscription) && 'a webhook endpoint') ?? (c.code === 'events-failing' ? (c.subscription ?? c.consumer) : (c.consumer ?? c.subscription)) ?? '';
    const said = causes.findIndex((first) => first.remedy === c.remedy) < i;
    return { ...c, who, remedy: said ? undefined : c.remedy };
  });
}

/** Keeps a row, and the focus in it, while its figures and its place change. */
function keyOf(c: Cause): string {
  return [c.code, c.outbox, c.source, c.consumer, c.eventType, c.subscription, c.service, c.endpointId, c.flowId, c.code !== 'events-failing' && [c.errorCode, c.command], (c.kind === 'server' || isDoctors(c)) && c.text].join(' ');
}

const mostShown = 8;

export function Needs({ needs, subscriptions, again }: { needs: readonly Need[]; subscriptions: readonly Subscription[]; again: () => void }): JSX.Element | null {
  if (needs.length === 0) return null;
  return (
    <section class="sec" aria-labelledby="needs">
      <h2 class="vh" id="needs">Problems</h2>
      <ol class="needs">{needs.slice(0, mostShown).map((c, i) => <Row key={keyOf(c)} need={c} first={i === 0} subscriptions={subscriptions} again={again} />)}</ol>
      {needs.length > mostShown && (
        <details>
          <summary class="link">Show more problems</summary>
          <ol class="needs">{needs.slice(mostShown).map((c) => <Row key={keyOf(c)} need={c} subscriptions={subscriptions} again={again} />)}</ol>
        </details>
      )}
    </section>
  );
}

/** The server's sentences about these states have ids and commands. The subscriber's page has links and buttons in their place. */
function stateOfRuns(c: Cause): string | undefined {
  return ['stalled', 'hung'].find((state) => c.errorCode === `subscription_${state}`);
}

function briefFor(c: Cause, subscriptions: readonly Subscription[]): string | undefined {
  const sub = subscriptions.find((s) => s.name === c.subscription);
  const condition = sub?.health?.conditions?.find(({ state }) => state === stateOfRuns(c));
  const brief = condition && briefOf(condition, sub);
  return brief && [brief.cause, brief.advice].filter(Boolean).join(' ');
}

export function headline(c: Need): string {
  if (c.code === 'events-failing') return `${c.eventType ?? ''} is failing in ${c.who}`;
  if (arePostponed(c)) return `${c.eventType ?? ''} is postponed in ${c.who}`;
  if (isRecurring(c)) return `Recurring event ${c.sampleId ?? ''} is ${c.errorCode?.replace('recurring_', '') ?? ''}`;
  if (isOverdue(c)) return `Scheduled events for ${c.who} are overdue`;
  if (isBlocked(c) || isHeld(c)) return c.text.replace(/ (is|are) (blocked|held) in /, ' $1 waiting in ').replace(/ in (endpoint .+|\S+)\.$/, () => ` in ${c.who}`);
  if (c.code === 'events-waiting' && c.kind === 'events' && !c.errorCode) return `Events for ${c.who} are waiting for a handler`;
  if (stateOfRuns(c)) return `${c.who} is ${stateOfRuns(c) ?? ''}`;
  if (c.code === 'outbox-unanswered') return `Outbox ${c.outbox ?? ''} did not answer`;
  if (c.code === 'subscription-paused') return `${c.who} is paused`;
  if (c.code === 'commands-exhausted') return `${c.eventType ?? ''} commands are exhausted`;
  const text = displayName(c.text).replace(/[:.] [\d,]+ events? waiting( for .*)?\.$|\.$/, ''); // the count stands beside it
  return c.errorCode?.startsWith('check_') || (c.subscription && c.text.startsWith(c.subscription)) ? text : capital(text);
}

function Row({ need: c, first = false, subscriptions, again }: { need: Need; first?: boolean; subscriptions: readonly Subscription[]; again: () => void }): JSX.Element {
  const { n, to } = countOf(c, subscriptions);
  const noun = c.flowId ? 'flow' : { events: 'event', commands: 'command', saga: 'saga', subscription: 'event', webhook: 'event', relay: 'event', server: '' }[c.kind];
  const brief = briefFor(c, subscriptions);
  return (
    <li class="need">
      {arePostponed(c) ? <Sign shape="pending" label="postponed" /> : <Sign shape={c.needsPerson ? 'dead' : 'failed'} label={c.needsPerson ? 'needs attention' : 'retrying or waiting'} />}
      <div><h3><a href={pageOf(c)}>{withTimes(headline(c))}</a></h3> <OutboxTag name={c.outbox} /> <a class="link" href={runbookOf(c)} target="_blank" rel="noreferrer">Runbook</a><p class={isOverdue(c) || isRecurring(c) || c.code === 'outbox-unanswered' || c.remedy || brief ? undefined : 'clip'} title={c.sampleError ?? c.error}>{brief ?? (c.remedy ? <Remedy text={c.remedy} /> : detail(c))}</p></div>
      <p class="fact">{c.since && <><b>{span(now.value - Date.parse(c.since))}</b><span>since {clock(c.since)}</span></>}</p>
      <p class="fact count">{n > 0 && <><b>{to ? <a class="link" href={to}>{count(n, noun)}</a> : count(n, noun)}</b><span>{stateOf(c)}</span></>}</p>
      <div class="btns">{remedy(c, subscriptions.find((s) => s.name === c.subscription), first, again)}</div>
    </li>
  );
}

/** A problem's count, and the list that has exactly these records. */
function countOf(c: Need, subscriptions: readonly Subscription[]): { n: number; to?: string | undefined } {
  const n = isRecurring(c) ? 0 : (c.count ?? 0);
  const unowned = c.code === 'events-waiting' && c.kind === 'events' && !c.errorCode && !c.subscription;
  if (c.code === 'events-failing' || c.code === 'commands-exhausted' || unowned || arePostponed(c)) return { n, to: pageOf(c) };
  const ofBacklog = c.code === 'subscription-paused' || c.code === 'subscription-unattended' || (n > 0 && c.errorCode?.startsWith('subscription_') && stateOf(c) === 'waiting');
  const subs = ofBacklog ? subscriptions.filter((s) => (isStoppedService(c) ? s.service === c.service : s.name === c.subscription)) : [];
  if (subs.length === 0) return { n };
  // The problem counts messages in NATS, where skipped events remain and unsent ones are missing.
  const waiting = subs.filter((s) => countsOf(s).waiting > 0);
  const sum = sumOf(subs.map(countsOf));
  const exact = sum.withoutCopy === 0 && waiting.every((s) => countsOf(s).listOf?.('waiting'));
  return { n: sum.waiting + sum.withoutCopy, to: exact ? eventsLink({ state: 'waiting', consumer: waiting.flatMap((s) => s.consumers) }) : undefined };
}

function detail(c: Need): string {
  if (isOverdue(c) || isRecurring(c)) return c.text;
  if (arePostponed(c)) return gist(c.sampleError ?? c.error?.replaceAll('*', '…'));
  if (c.code === 'events-waiting' && c.kind === 'events' && c.error) return 'No events are lost while they wait.'; // the headline has the error
  if (isBlocked(c)) return 'Later events of an aggregate wait while an earlier one is retrying.';
  if (isHeld(c)) return 'Later events of an aggregate wait until its exhausted event is replayed or skipped.';
  if (c.code === 'outbox-unanswered') return capital(c.text.replace(/^.*? did not answer: /, ''));
  if (c.code === 'endpoint-disabled' || !c.error) return 'No events are lost while they wait.';
  const errors = c.variantCount ?? 1;
  return [c.consumer !== c.who && c.consumer !== topicsConsumer && c.consumer, errors > 1 && `${c.ofType ? 'at least ' : ''}${errors} different errors`, gist(c.sampleError ?? c.error.replaceAll('*', '…'))].filter(Boolean).join(' · ');
}

function stateOf(c: Need): string {
  const { count: n = 0, exhausted = 0 } = c;
  if (c.errorCode === 'subscription_retrying' || c.errorCode === 'subscription_blocked') return 'retrying';
  if (isOverdue(c)) return 'overdue';
  if (arePostponed(c)) return 'postponed';
  if (c.flowId && !c.needsPerson) return 'retrying';
  if (c.kind === 'saga') return n === 1 ? 'needs attention' : 'need attention';
  if (c.code !== 'events-failing' && c.code !== 'commands-exhausted') return 'waiting';
  return exhausted === 0 ? 'retrying' : exhausted === n ? 'exhausted' : failingText({ exhausted, retrying: n - exhausted });
}

/** Where a cause is shown whole. An outbox that this console cannot reach may have a console of its own. */
function pageOf(c: Cause): string {
  const outbox = other(c.outbox ?? c.source);
  if (seesOnlyOwnEvents() && (isRecurring(c) || isDoctors(c))) return link('events', { outbox, consumer: c.consumer });
  if (isRecurring(c)) return link('scheduled', c.sampleId ?? '', { outbox, tab: 'recurring' });
  if (isOverdue(c)) return link('scheduled', c.sampleId ?? '', { outbox });
  if (arePostponed(c)) return link('events', { outbox, state: 'postponed', consumer: c.consumer, eventType: c.eventType });
  if (isHeld(c)) return link('events', c.sampleId ?? '', { outbox });
  if (c.flowId) return link('flows', c.flowId, { outbox, name: c.flowName, state: c.errorCode?.replace('flow_', '') });
  if (c.code === 'outbox-unanswered') return link({ outbox: c.outbox });
  if (isDoctors(c)) return link('doctor', { outbox });
  if (isStoppedService(c)) return link('subscriptions', { service: c.service });
  const failures = { consumer: c.consumer, eventType: c.eventType, handler: c.subscription };
  switch (c.kind) {
    case 'events':
      if (c.code === 'events-waiting') return link('events', { outbox, state: 'waiting', consumer: c.consumer });
      if (c.consoleUrl && !isReachable(c.source)) return `${c.consoleUrl.replace(/\/$/, '')}/${link('failures', failures, { outbox: '' }).slice(root.length)}`;
      return link('failures', { outbox }, failures);
    case 'commands': return link('commands', { status: c.code === 'commands-exhausted' ? 'failed' : undefined, consumer: c.consumer, commandType: c.eventType });
    case 'saga': return c.sagaId ? link('sagas', c.sagaId, { outbox }) : link('sagas', { outbox, outcome: 'dead' });
    case 'subscription': return link('subscriptions', c.subscription ?? '');
    case 'webhook': return link('webhooks', c.endpointId ?? '');
    default: return link('events', { outbox, state: 'waiting' });
  }
}

/** The one thing that helps now; only the first row's is the page's primary button. A pause saves the retries of events that still have some; it does nothing for exhausted events. */
function remedy(c: Need, sub: Subscription | undefined, first: boolean, again: () => void): ComponentChildren {
  const exhausted = c.exhausted ?? 0;
  const retrying = c.code === 'events-failing' && (c.count ?? 0) > exhausted;
  const pausable = sub?.exists && !sub.paused && retrying;
  const main = exhausted > 0 && !sub?.paused && !pausable;
  const look = <a class={`btn ${first && (main || (c.needsPerson && !sub?.paused && !pausable)) ? 'btn-main' : ''}`} href={pageOf(c)}>{c.kind === 'saga' ? 'Review' : main ? 'Review and replay' : 'View'}</a>;
  if (c.code === 'outbox-unanswered') return null;
  if ((c.kind === 'server' || c.code === 'server-away') && may('outbox:doctor:view')) return <a class={`btn ${first ? 'btn-main' : ''}`} href={link('doctor', { outbox: other(c.outbox) })}>Run checks</a>;
  if (c.kind === 'webhook') return <>{look}<ActButton icon="ping" permission="outbox:webhook-endpoint:update" onClick={() => void ping(c.endpointId ?? '', c.who || 'the endpoint').then(again)}>Send ping</ActButton></>;
  if (sub?.paused) return <>{look}<ActButton main={first} permission="outbox:subscription:update" of={scopeOf(sub)} onClick={() => resume(sub.name, again, called(sub))}>Resume {called(sub)}</ActButton></>;
  return <>{look}{pausable && <ActButton icon="pause" main={first && c.needsPerson} permission="outbox:subscription:update" of={scopeOf(sub)} onClick={() => pause(sub.name, again, called(sub))}>Pause {called(sub)}</ActButton>}</>;
}
