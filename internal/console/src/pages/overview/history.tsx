import type { JSX } from 'preact';

import { api, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { several, shownOutbox } from '../../api/outboxes';
import { Chart } from '../../parts/chart';
import { displayName } from '../../parts/names';
import { Part } from '../../parts/states';
import { At } from '../../parts/when';
import { go, link, place, refine } from '../../router';
import { clock, second, span } from '../../time';
import { count, number } from '../../words';
import '../../style/charts.css';

type Charts = Schemas['Charts'];

const ranges = [
  { range: '1h', word: '1 hour', every: 5 * second }, { range: '24h', word: '24 hours', every: 30 * second }, { range: '7d', word: '7 days', every: 60 * second },
] as const;

const verbs: Record<string, string> = { replay: 'Replay', pause: 'Paused', resume: 'Resumed' };
const listedMarks = 6;

const seconds = (iso: string) => Date.parse(iso) / second;
const wordOf = (m: Schemas['ChartMark']) => `${verbs[m.kind] ?? m.kind} ${displayName(m.subscription ?? '')}`.trim();

/** Failures and latency over an hour, a day or a week. */
export function History(): JSX.Element {
  const { range, every } = ranges.find((r) => r.range === place.value.query.get('range')) ?? ranges[0];
  const live = useLive(`charts ${range}`, (signal) => ask(api.GET('/api/v1/admin/outbox/charts', { params: { query: { range } }, signal })), { every });
  return (
    <section class="sec history" aria-labelledby="history">
      <div class="sec-head">
        <h2 id="history">Failures and latency{several.value && ` in ${shownOutbox.value?.name ?? ''}`}</h2><span class="faint not-small">grey: no data</span>
        <div class="seg end" role="group" aria-label="Period">
          {ranges.map((r) => <button key={r.range} type="button" aria-pressed={r.range === range} onClick={() => refine({ range: r.range })}>{r.word}</button>)}
        </div>
      </div>
      <Part live={live} what="the charts" rows={3}>{(charts) => (
        <>
          <div class="cols cols-2"><FailureChart charts={charts} /><LatencyChart charts={charts} /></div>
          <Marks marks={charts.marks} />
        </>
      )}</Part>
    </section>
  );
}

function shared({ from, to, stepSeconds, marks }: Charts) {
  return { from: seconds(from), to: seconds(to), step: stepSeconds, marks: marks.map((m) => ({ at: seconds(m.at), word: wordOf(m) })) };
}

function FailureChart({ charts }: { charts: Charts }): JSX.Element {
  const known = charts.points.filter((p) => p.exhausted !== undefined);
  const exhausted = known.map((p) => p.exhausted ?? 0), retrying = known.map((p) => (p.retrying ?? 0) - (p.planned ?? 0));
  const peak = (values: number[]) => (values.length > 0 ? number(Math.max(...values)) : '–');
  return (
    <Chart
      {...shared(charts)} label="Exhausted and retrying events" at={known.map((p) => seconds(p.at))}
      title={<>Peak: <a class="key-exhausted"><b>{peak(exhausted)}</b> exhausted</a> <a class="key-retrying"><b>{peak(retrying)}</b> retrying</a></>}
      lines={[{ word: 'exhausted', values: exhausted, kind: 'area', colour: '--dead-fill' }, { word: 'retrying', values: retrying, kind: 'area', colour: '--failed-fill' }]}
    />
  );
}

function LatencyChart({ charts }: { charts: Charts }): JSX.Element {
  const { points } = charts;
  const last = points.findLast((p) => p.latencyP50Ms !== undefined);
  const old = last && seconds(charts.to) - seconds(last.at) > 2 * charts.stepSeconds;
  const latest = (ms: number | undefined) => (ms === undefined ? '–' : span(ms));
  return (
    <Chart
      {...shared(charts)} label="Time from written to handled" unit="written to handled" at={points.map((p) => seconds(p.at))} format={span}
      onRange={(from, to) => go(link('events', { createdFrom: from.toISOString(), createdTo: to.toISOString() }))}
      title={<><a><b>{latest(last?.latencyP50Ms)}</b> median</a> <a><b>{latest(last?.latencyP95Ms)}</b> p95</a>{old && <small>at {clock(last.at)}</small>}</>}
      lines={[
        { word: 'median', values: points.map((p) => p.latencyP50Ms ?? null), kind: 'line', colour: '--accent' },
        { word: 'p95', values: points.map((p) => p.latencyP95Ms ?? null), kind: 'dashed', colour: '--text-3' },
      ]}
    />
  );
}

/** The marks in words: a chart has room for few labels. */
function Marks({ marks }: { marks: Charts['marks'] }): JSX.Element | null {
  if (marks.length === 0) return null;
  return (
    <ul class="marks" aria-label="Chart markers">
      {marks.length > listedMarks && <li>{count(marks.length - listedMarks, 'earlier marker')}</li>}
      {marks.slice(-listedMarks).map((m) => <li key={m.at + wordOf(m)}><At at={m.at} /> {wordOf(m)}</li>)}
    </ul>
  );
}
