import { cloneElement, type JSX } from 'preact';

import { Icon, Sign } from '../../parts/icon';
import { clock, second, span } from '../../time';
import type { Moment } from './moments';

const width = 1100, left = 150, fold = 44, rowHeight = 30, top = 37, markWidth = 18, narrowest = 34;
const mostStretches = 9;

/** A time in which something went on. Between two of them nothing did: that is folded. */
interface Stretch { from: number; to: number; moments: Moment[]; x: number; width: number; /** How many before it are left out. */ skipped: number }

const begins = (m: Moment) => (m.title === 'Sent to NATS' ? m.at - (m.took ?? 0) : m.at);
const ends = (m: Moment) => (m.title === 'Sent to NATS' ? m.at : m.at + (m.took ?? 0));

/** The life of a record at a glance: a row for each who had to do with it. The list beside it says the same. */
export function Strip({ moments, until }: { moments: readonly Moment[]; until?: number | undefined }): JSX.Element | null {
  if (moments.length < 2) return null;
  const rows = [...new Set(moments.map((m) => m.row))].sort((a, b) => Number(a === 'Operators') - Number(b === 'Operators'));
  const stretches = place(stretchesOf(moments), until !== undefined);
  const height = top + rows.length * rowHeight;
  const lastEnd = stretches.at(-1);
  let labelled = -Infinity;
  const label = (x: number) => {
    if (x - labelled < 70 || (until !== undefined && x > width - 90)) return false;
    labelled = x;
    return true;
  };
  return (
    <section class="strip not-small" aria-label="Timeline chart" tabIndex={0}>
      <svg viewBox={`0 0 ${width} ${height}`} role="img" aria-label="Chart of the timeline listed below">
        {rows.map((row, r) => <text key={row} class="name" x="0" y={top + r * rowHeight + 4}>{row.length > 22 ? `${row.slice(0, 21)}…` : row}</text>)}
        {stretches.map((s, i) => {
          const before = stretches[i - 1];
          return (
            <g key={i}>
              {before && <Fold x={s.x - fold} height={height} text={s.skipped ? `${s.skipped} more` : span(s.from - before.to)} />}
              {label(s.x) && <text x={Math.min(s.x, width - 48)} y="11">{clock(s.from)}</text>}
              {rows.map((row, r) => <path key={row} class="rail" d={`M${s.x} ${top + r * rowHeight}H${s.x + s.width}`} />)}
              {wires(s, rows).map((d) => <path key={d} class="wire" d={d} />)}
              {s.moments.map((m, n) => <Mark key={n} m={m} s={s} y={top + rows.indexOf(m.row) * rowHeight} />)}
            </g>
          );
        })}
        {until !== undefined && lastEnd && (
          <g><Fold x={lastEnd.x + lastEnd.width + 4} height={height} text={span(until - lastEnd.to)} /><text x={width} y="11" text-anchor="end">now</text></g>
        )}
      </svg>
    </section>
  );
}

function Fold({ x, height, text }: { x: number; height: number; text: string }): JSX.Element {
  return <g><rect class="fold" x={x + 2} y="19" width={fold - 6} height={height - 22} rx="3" /><text class="fold-t" x={x + fold / 2 - 1} y="30" text-anchor="middle">{text.replace(/ min$/, ' m').replace(/ h .*/, ' h')}</text></g>;
}

function Mark({ m, s, y }: { m: Moment; s: Stretch; y: number }): JSX.Element {
  const from = at(s, begins(m)), to = Math.max(at(s, ends(m)), from + 3);
  return (
    <g>
      <title>{`${clock(m.at)} ${m.title}${m.took ? `, ${span(m.took)}` : ''}`}</title>
      {m.row !== 'Operators' && <rect class={`bar ${m.shape ? `is-${m.shape}` : ''}`} x={from} y={y - 4} width={to - from} height="8" rx="1.5" />}
      {m.shape && put(Sign({ shape: m.shape }), to + 3, y)}
      {m.row === 'Operators' && put(Icon({ name: m.icon ?? 'person' }), from, y)}
    </g>
  );
}

/** A sign inside of a drawing has its place and size as attributes: styles do not reach them there. */
function put(sign: JSX.Element, x: number, y: number): JSX.Element {
  return cloneElement(sign, { x, y: y - 7, width: 14, height: 14 });
}

/** From the outbox to those who got the event then. */
function wires(s: Stretch, rows: readonly string[]): string[] {
  const published = s.moments.filter((m) => /^(Published|Sent to NATS)/.test(m.title));
  return published.flatMap((p) => {
    const next = s.moments.filter((m) => m.attempt !== undefined && m.about?.id === p.about?.id && m.at >= p.at - 1 && (m.attempt === 1 || published.length > 1));
    const lowest = Math.max(...next.map((m) => rows.indexOf(m.row)), -1);
    const from = rows.indexOf('Outbox');
    return lowest > from ? [`M${at(s, p.at)} ${top + from * rowHeight}V${top + lowest * rowHeight}`] : [];
  });
}

function at(s: Stretch, time: number): number {
  const room = s.width - markWidth;
  return s.x + (s.to > s.from ? ((time - s.from) / (s.to - s.from)) * room : 0);
}

function stretchesOf(moments: readonly Moment[]): Stretch[] {
  const sorted = [...moments].sort((a, b) => begins(a) - begins(b));
  const busy = sorted.reduce((n, m) => n + (m.took ?? 0), 0);
  const idle = Math.max(25, Math.min(busy / 4, 10 * second)); // longer pauses are folded
  const out: Stretch[] = [];
  for (const m of sorted) {
    const last = out.at(-1);
    if (last && begins(m) - last.to <= idle) {
      last.moments.push(m);
      last.to = Math.max(last.to, ends(m));
    } else out.push({ from: begins(m), to: ends(m), moments: [m], x: 0, width: 0, skipped: 0 });
  }
  if (out.length <= mostStretches) return out;
  const tail = out.slice(-(mostStretches - 3));
  if (tail[0]) tail[0].skipped = out.length - mostStretches;
  return [...out.slice(0, 3), ...tail];
}

/** All on one scale, as far as the shortest ones can still be seen. */
function place(stretches: Stretch[], toNow: boolean): Stretch[] {
  const room = width - left - (stretches.length - 1 + Number(toNow)) * fold - stretches.length * narrowest - 8;
  const total = stretches.reduce((n, s) => n + s.to - s.from, 0) || 1;
  let x = left;
  for (const s of stretches) {
    s.x = x;
    s.width = narrowest + (room * (s.to - s.from)) / total;
    x += s.width + fold;
  }
  return stretches;
}
