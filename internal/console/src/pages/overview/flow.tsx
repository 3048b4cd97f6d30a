import type { ComponentChildren, JSX } from 'preact';

import type { Schemas } from '../../api/client';
import type { Overview } from '../../frame/status';
import { Count, type Counts, countsOf, Failing, figure, listed, NotCopied, sumOf, unlisted } from '../../parts/counts';
import { staleSince } from '../../parts/freshness';
import { lookOf } from '../../parts/health';
import { Sign } from '../../parts/icon';
import { called } from '../../parts/subscriptions';
import { link } from '../../router';
import { clock, minuteUntil } from '../../time';
import { capital, number } from '../../words';

type Subscription = Schemas['Subscription'];

const mostLanes = 5;
const laneHeight = 36;
const ranks = { bad: 3, off: 2, slow: 1, '': 0 };

interface Lane {
  name: string;
  href: string;
  counts: Counts;
  kind: keyof typeof ranks;
  /** Of a lane that is one subscription. */
  subscription?: Subscription;
  note?: ComponentChildren;
}

/** The events that wait and run, and a lane for each subscription: those in trouble first. */
export function Flow({ overview: { relay, counts, states, tapStates, servers }, subscriptions, rate }: { overview: Overview; subscriptions: readonly Subscription[] | undefined; rate: Schemas['Rate'] | undefined }): JSX.Element {
  const shown = subscriptions ? lanesOf(subscriptions, unlisted(counts?.queues)) : [];
  const all = states ? listed(states) : counts && { ...unlisted(counts.all), waiting: counts.all.waiting + (relay?.pending ?? 0) };
  const height = shown.length * laneHeight;
  const nats = servers.find((s) => s.name === 'NATS');
  const old = staleSince(rate?.at);
  return (
    <section class="sec" aria-labelledby="flow">
      <div class="sec-head"><h2 id="flow">Pipeline</h2>{nats?.since && nats.asOf && <span class="faint">subscribers as of {clock(nats.asOf)}</span>}</div>
      <div class="flow">
        <Stage state="waiting" of={all} queued={tapStates} />
        <svg class="pipe" viewBox="0 0 56 48" aria-hidden="true"><path d="M2 24H54" stroke-width="4" class={!relay || relay.leaseHolder ? '' : 'off bad'} />{rate && !old && <text x="28" y="14">{number(rate.written)}/min</text>}</svg>
        <Stage state="running" of={states && all} queued={tapStates} />
        <svg class="fan" viewBox={`0 0 72 ${height}`} preserveAspectRatio="none" height={height} aria-hidden="true">
          {shown.map((l, i) => <path key={l.name} class={l.kind} d={curve(height / 2, (i + 0.5) * laneHeight)} stroke-width={l.kind ? 1.5 : 2.5} />)}
        </svg>
        <table class="lanes">
          <thead><tr><th>Subscriber</th><th class="waiting">Waiting</th><th class="wide-lane">Running</th><th>Failing</th></tr></thead>
          <tbody>
            {!subscriptions && <tr><td class="dim" colSpan={4}>Unknown while NATS is down</td></tr>}
            {shown.map((l) => (
              <tr key={l.name}>
                <td class="clip"><a href={l.href}>{l.name}</a>{l.note && <> {l.note}</>}</td>
                <td><Count of={l.counts} state="waiting" /><NotCopied of={l.counts} /></td>
                <td class="wide-lane"><Count of={l.counts} state="running" /></td>
                <td><Failing counts={l.counts} /></td>
              </tr>
            ))}
          </tbody>
        </table>
        <svg class="fan fan-in" viewBox={`0 0 72 ${height}`} preserveAspectRatio="none" height={height} aria-hidden="true">
          {shown.map((l, i) => l.kind !== 'bad' && l.kind !== 'off' && <path key={l.name} class={l.kind} d={curve((i + 0.5) * laneHeight, height / 2)} stroke-width={l.kind ? 1.5 : 2.5} />)}
        </svg>
        <div class="stage stage-last"><h3>Handled</h3><b>{rate ? number(rate.handled) : '…'}</b><span>{rate ? minuteUntil(rate.at) : 'per minute'}</span></div>
      </div>
    </section>
  );
}

/** The list lacks the events in webhook queues, so those stand apart. */
function Stage({ state, of, queued }: { state: 'waiting' | 'running'; of: Counts | undefined; queued: Schemas['EventCounts'] | undefined }): JSX.Element {
  return (
    <div class="stage">
      <h3>{capital(state)}</h3>
      <b>{!of ? '?' : of[state] > 0 ? <Count of={of} state={state} /> : figure(of, state)}</b>
      {of && state === 'waiting' && <NotCopied of={of} />}
      {queued && queued[state] > 0 && <span>and {figure(queued, state)} at webhook endpoints</span>}
    </div>
  );
}

function curve(from: number, to: number): string {
  return `M0 ${from}C39.6 ${from} 32.4 ${to} 72 ${to}`;
}

function lanesOf(subscriptions: readonly Subscription[], queues: Counts): Lane[] {
  const lanes = subscriptions.map(laneOf).filter((l) => l.subscription?.exists === true || kindOf(l.counts) !== '')
    .sort((a, b) => Number(!!a.subscription?.withheld) - Number(!!b.subscription?.withheld) || ranks[b.kind] - ranks[a.kind] || b.counts.exhausted - a.counts.exhausted || b.counts.waiting - a.counts.waiting || b.counts.running - a.counts.running || a.name.localeCompare(b.name));
  if (lanes.length > mostLanes + 1) {
    const rest = lanes.splice(mostLanes);
    const counts = sumOf(rest.map((l) => l.counts));
    lanes.push({ name: `${number(rest.length)} others`, href: link('subscriptions'), counts, kind: kindOf(counts) });
  }
  if (queues.waiting > 0 || kindOf(queues)) lanes.push({ name: 'Webhooks', href: link('webhooks'), counts: queues, kind: kindOf(queues) });
  return lanes;
}

function kindOf(counts: Lane['counts']): Lane['kind'] {
  return counts.exhausted > 0 ? 'bad' : counts.retrying > 0 ? 'slow' : '';
}

function laneOf(s: Subscription): Lane {
  const counts = countsOf(s);
  const lane = { name: called(s), href: link('subscriptions', s.name), counts, kind: kindOf(counts), subscription: s };
  const { shape, word, rank } = lookOf(s.health);
  if (rank > 0 && !['failing', 'retrying', 'blocked', 'unknown'].includes(word)) { // other columns show those
    return { ...lane, kind: s.paused ? 'off' : rank > 2 ? 'bad' : rank > 1 ? 'slow' : 'off', note: <span class={`st is-${shape}`}><Sign shape={shape} />{word}</span> };
  }
  return lane;
}
