import type { ComponentChildren, JSX } from 'preact';

import type { Schemas } from '../../api/client';
import { several, shownOutbox } from '../../api/outboxes';
import type { Overview } from '../../frame/status';
import { type Counts, Failing, noCounts } from '../../parts/counts';
import { staleSince } from '../../parts/freshness';
import { lookOf } from '../../parts/health';
import { Sign } from '../../parts/icon';
import { called } from '../../parts/subscriptions';
import { link } from '../../router';
import { clock, second, span } from '../../time';
import { count, number } from '../../words';

type Subscription = Schemas['Subscription'];

const mostLanes = 5;
const laneHeight = 36;
const ranks = { bad: 3, off: 2, slow: 1, '': 0 };

interface Lane {
  name: string;
  href: string;
  counts: Pick<Counts, 'waiting' | 'retrying' | 'exhausted'>;
  kind: keyof typeof ranks;
  /** Of a lane that is one subscription. */
  subscription?: Subscription;
  note?: ComponentChildren;
}

/** Outbox, stream, a lane for each subscription: those in trouble first. */
export function Flow({ overview: { relay, counts, servers }, subscriptions, rate }: { overview: Overview; subscriptions: readonly Subscription[] | undefined; rate: Schemas['Rate'] | undefined }): JSX.Element {
  const shown = subscriptions ? lanesOf(subscriptions, counts?.queues ?? noCounts) : [];
  const height = shown.length * laneHeight;
  const nats = servers.find((s) => s.name === 'NATS');
  const old = staleSince(rate?.at);
  return (
    <section class="sec" aria-labelledby="flow">
      <div class="sec-head"><h2 id="flow">Pipeline</h2>{nats?.since && nats.asOf && <span class="faint">stream and subscribers as of {clock(nats.asOf)}</span>}</div>
      <div class="flow">
        <a class="stage" href={link('events', { status: 'pending' })}>
          <h3>Outbox</h3><b>{relay ? `${relay.pendingIsEstimated ? 'about ' : ''}${number(relay.pending)}` : '?'}</b><span>pending{several.value && ` in ${shownOutbox.value?.name ?? ''}`}</span>
          {relay && relay.pending > 0 && <span>oldest {span(relay.oldestUnpublishedSeconds * second)}</span>}
        </a>
        <svg class="pipe" viewBox="0 0 56 48" aria-hidden="true"><path d="M2 24H54" stroke-width="4" class={!relay || relay.leaseHolder ? '' : 'off bad'} />{rate && !old && <text x="28" y="14">{number(rate.written)}/min</text>}</svg>
        <a class="stage" href={link('subscriptions')}><h3>Stream</h3><b>{counts && nats?.asOf ? number(counts.all.waiting) : '?'}</b><span>waiting</span></a>
        <svg class="fan" viewBox={`0 0 72 ${height}`} preserveAspectRatio="none" height={height} aria-hidden="true">
          {shown.map((l, i) => <path key={l.name} class={l.kind} d={curve(height / 2, (i + 0.5) * laneHeight)} stroke-width={l.kind ? 1.5 : 2.5} />)}
        </svg>
        <table class="lanes">
          <thead><tr><th>Subscriber</th><th class="wide-lane">Processes</th><th>Waiting</th><th>Failing</th></tr></thead>
          <tbody>
            {!subscriptions && <tr><td class="dim" colSpan={4}>Unknown while NATS is down</td></tr>}
            {shown.map((l) => (
              <tr key={l.name}>
                <td class="clip"><a href={l.href}>{l.name}</a>{l.note && <> {l.note}</>}</td><td class="wide-lane">{l.subscription && number(l.subscription.processes ?? 0)}</td>
                <td><a href={l.href}>{l.counts.waiting > 0 ? number(l.counts.waiting) : <span class="zero">0</span>}</a></td><td><Failing counts={l.counts} subscription={l.subscription?.name} /></td>
              </tr>
            ))}
          </tbody>
        </table>
        <svg class="fan fan-in" viewBox={`0 0 72 ${height}`} preserveAspectRatio="none" height={height} aria-hidden="true">
          {shown.map((l, i) => l.kind !== 'bad' && l.kind !== 'off' && <path key={l.name} class={l.kind} d={curve((i + 0.5) * laneHeight, height / 2)} stroke-width={l.kind ? 1.5 : 2.5} />)}
        </svg>
        <a class="stage stage-last" href={link('events', { status: 'dispatched' })}><h3>Handled</h3><b>{rate ? number(rate.handled) : '…'}</b><span>{old ? `per minute, ${old}` : 'in the last minute'}</span></a>
      </div>
    </section>
  );
}

function curve(from: number, to: number): string {
  return `M0 ${from}C39.6 ${from} 32.4 ${to} 72 ${to}`;
}

function lanesOf(subscriptions: readonly Subscription[], queues: Counts): Lane[] {
  const lanes = subscriptions.map(laneOf).filter((l) => l.subscription?.exists === true || kindOf(l.counts) !== '')
    .sort((a, b) => ranks[b.kind] - ranks[a.kind] || b.counts.exhausted - a.counts.exhausted || b.counts.waiting - a.counts.waiting || a.name.localeCompare(b.name));
  if (lanes.length > mostLanes + 1) {
    const rest = lanes.splice(mostLanes);
    const sum = (of: keyof Lane['counts']) => rest.reduce((n, l) => n + l.counts[of], 0);
    const counts = { waiting: sum('waiting'), retrying: sum('retrying'), exhausted: sum('exhausted') };
    lanes.push({ name: `${number(rest.length)} others`, href: link('subscriptions'), counts, kind: kindOf(counts) });
  }
  if (queues.waiting > 0 || kindOf(queues)) lanes.push({ name: 'Webhooks', href: link('webhooks'), counts: queues, kind: kindOf(queues) });
  return lanes;
}

function kindOf(counts: Lane['counts']): Lane['kind'] {
  return counts.exhausted > 0 ? 'bad' : counts.retrying > 0 ? 'slow' : '';
}

function laneOf(s: Subscription): Lane {
  const counts = s.counts ?? noCounts;
  const lane = { name: called(s), href: link('subscriptions', s.name), counts, kind: kindOf(counts), subscription: s };
  const { shape, word, rank } = lookOf(s.health);
  if (rank > 0 && !['failing', 'retrying', 'blocked', 'unknown'].includes(word)) { // other columns show those
    return { ...lane, kind: s.paused ? 'off' : rank > 2 ? 'bad' : rank > 1 ? 'slow' : 'off', note: <span class={`st is-${shape}`}><Sign shape={shape} />{word}</span> };
  }
  if (counts.blockedAggregates > 0) return { ...lane, note: <span class="faint">{count(counts.blockedAggregates, 'aggregate')} blocked</span> };
  return lane;
}
