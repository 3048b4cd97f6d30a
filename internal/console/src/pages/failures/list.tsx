import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';

import { useSteps } from '../../parts/beside';
import { type Shape, Sign } from '../../parts/icon';
import { At, Ago } from '../../parts/when';
import { link, place } from '../../router';
import { hour, now } from '../../time';
import { number, stateWord } from '../../words';
import { SampleError } from './error-text';
import { type Group, isMixed, keyOf, mixOf, onlyPostponed, onlyReplaced, originOf, queryOf } from './groups';
import { type Endpoints, receiver } from './names';

const page = 100;

export function GroupList({ groups, current, endpoints }: { groups: readonly Group[]; current: string | undefined; endpoints: Endpoints }): JSX.Element {
  const list = useRef<HTMLDivElement>(null);
  const [most, setMost] = useState(page);
  const [touched, setTouched] = useState(false);
  const still = useStill(groups, touched);
  const shown = still.slice(0, most);
  const hrefOf = (g: Group) => link('failures', Object.fromEntries(place.value.query), queryOf(g));
  useSteps(list);
  return (
    <>
      <div ref={list} class="groups" onPointerEnter={() => setTouched(true)} onPointerLeave={() => setTouched(false)}>
        {shown.map((g) => <Row key={keyOf(g)} group={g} to={receiver(g, endpoints)} href={hrefOf(g)} current={keyOf(g) === current} />)}
      </div>
      {still.length > most && <p class="pager"><button class="link" type="button" onClick={() => setMost(most + page)}>Show {number(Math.min(page, still.length - most))} more</button></p>}
    </>
  );
}

/** Nothing moves under the pointer: counts change, the order waits, and new groups come last. */
function useStill(groups: readonly Group[], touched: boolean): readonly Group[] {
  const order = useRef<readonly string[]>([]);
  const place = new Map(order.current.map((key, i) => [key, i]));
  const rank = (g: Group) => place.get(keyOf(g)) ?? place.size;
  const out = touched ? [...groups].sort((a, b) => rank(a) - rank(b)) : groups;
  order.current = out.map(keyOf);
  return out;
}

function shapeOfGroup(g: Group): Shape {
  if (onlyPostponed(g)) return 'pending';
  return g.exhausted > 0 ? 'dead' : g.status === 'failed' ? 'failed' : 'skipped';
}

function Row({ group: g, to, href, current }: { group: Group; to: string; href: string; current: boolean }): JSX.Element {
  const shape = shapeOfGroup(g);
  return (
    <a class="group group-plain" href={href} aria-current={current || undefined}>
      <Sign shape={shape} label={shape === 'dead' ? 'exhausted' : shape === 'pending' ? 'postponed' : g.status === 'failed' ? 'retrying' : stateWord(g.status)} />
      <span class="clip">
        <b>{g.eventType || 'All events'}</b> <span class="faint">in {to}{originOf(g)}</span>
        <span class="dim clip why"><SampleError group={g} /></span>
        {isMixed(g) && <span class="dim clip"><b class="is-failed">Mixed:</b> {mixOf(g)}</span>}
        <span class="faint"><At at={g.firstSeenAt} /> to <Until at={g.lastSeenAt} />{g.aggregateType && `, ${g.aggregateType}`}</span>
      </span>
      <span class="n"><b>{number(g.total)}</b><span>{stateOf(g)}</span></span>
    </a>
  );
}

/** "4 s ago" while it is news, then the time. */
export function Until({ at }: { at: string }): JSX.Element {
  return now.value - Date.parse(at) < hour ? <><Ago at={at} /> ago</> : <At at={at} />;
}

function stateOf(g: Group): string {
  if (onlyReplaced(g)) return 'replaced';
  if (g.status !== 'failed') return stateWord(g.status);
  if (onlyPostponed(g)) return 'postponed';
  if (g.planned && g.exhausted === 0) return `${number(g.retryable - g.planned)} retrying`;
  if (g.exhausted === g.total) return g.total > 1 ? 'all exhausted' : 'exhausted';
  return g.exhausted > 0 ? `${number(g.exhausted)} exhausted` : g.total > 1 ? 'all retrying' : 'retrying';
}
