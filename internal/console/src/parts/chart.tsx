import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';

import { clock, exactNow, second, zone } from '../time';
import { list } from '../words';
import { fill, type Filled } from './gaps';

interface Line {
  word: string;
  values: readonly (number | null)[];
  kind: 'line' | 'area' | 'dashed' | 'bars';
  /** A custom property of the design, such as --accent. */
  colour: string;
}

interface Props {
  /** The newest values, as links or words. */
  title: ComponentChildren;
  unit?: string;
  /** Seconds since 1970. */
  at: readonly number[];
  lines: readonly Line[];
  /** The period shown and the distance of samples, in seconds; by default the last hour, by the minute. The chart begins at its first sample. */
  from?: number;
  to?: number;
  step?: number;
  /** Writes a value on the axis. */
  format?: (value: number) => string;
  /** What happened when: drawn as dotted lines. */
  marks?: readonly { at: number; word: string }[];
  /** A range was dragged over. */
  onRange?: (from: Date, to: Date) => void;
  /** For those who do not see it. */
  label: string;
}

/** A plot without a box, drawn anew when its numbers or the theme change. */
export function Chart({ title, unit, at, lines, marks = [], onRange, label, format, step = 60, to = exactNow() / second, from = to - 59 * step }: Props): JSX.Element {
  const data = fill(at, lines.map((l) => l.values), Math.max(from, Math.min(to, ...at)), to, step);
  const box = useRef<HTMLDivElement>(null);
  const bars = lines.some((l) => l.kind === 'bars');
  const shown = JSON.stringify([data, lines, marks, zone.value]);
  const range = useRef(onRange);
  range.current = onRange;

  useEffect(() => {
    const el = box.current;
    if (!el) return;
    let plot: uPlot | undefined;
    const draw = () => {
      plot?.destroy();
      plot = new uPlot(options(el, { lines, marks, data, step, format }, range), [data.at, ...data.values] as uPlot.AlignedData, el);
    };
    draw();
    const resized = new ResizeObserver(() => plot?.setSize({ width: el.clientWidth, height: 110 }));
    resized.observe(el);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    scheme.addEventListener('change', draw);
    document.documentElement.addEventListener('themechange', draw);
    return () => {
      resized.disconnect();
      scheme.removeEventListener('change', draw);
      document.documentElement.removeEventListener('themechange', draw);
      plot?.destroy();
    };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- shown has all that is drawn
  }, [shown]);

  return (
    <figure class={`chart ${bars ? 'bars' : ''}`}>
      <h3>{title}{unit && <span class="end">{unit}</span>}</h3>
      <div class="plot" ref={box} role="img" aria-label={label + describe(data.gaps, step)} />
    </figure>
  );
}

function describe(gaps: Filled['gaps'], step: number): string {
  const periods = gaps.slice(-3).map(([first, last]) => `from ${clock(first * second)} to ${clock((last + step) * second)}`);
  return periods.length > 0 ? `. No data ${list(periods)}` : '';
}

// eslint-disable-next-line @typescript-eslint/no-unsafe-enum-assignment -- the enum has no values at run time
const right = 1 as uPlot.Axis.Side;

const fewestSteps = 5;
const day = 86_400;
const tickMinutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 240, 360, 720, 1440];

interface Drawn { lines: readonly Line[]; marks: NonNullable<Props['marks']>; data: Filled; step: number; format: Props['format'] }

function options(el: HTMLElement, { lines, marks, data, step, format }: Drawn, range: { current: Props['onRange'] }): uPlot.Options {
  const style = getComputedStyle(el);
  // light-dark() is resolved by the browser where a property takes a colour, not in the property itself.
  const colour = (name: string, opacity = 1) => {
    el.style.outlineColor = `var(${name})`;
    const [r, g, b] = style.outlineColor.match(/[\d.]+/g) ?? [];
    el.style.outlineColor = '';
    return `rgba(${r ?? 0}, ${g ?? 0}, ${b ?? 0}, ${opacity})`;
  };
  const text = colour('--text-3');
  const start = data.at[0] ?? 0, end = start + Math.max(data.at.length, fewestSteps) * step;
  const inDays = end - start > 2 * day;
  const tick: Intl.DateTimeFormatOptions = inDays ? { weekday: 'short', day: 'numeric' } : { hour: '2-digit', minute: '2-digit' };
  const axis: uPlot.Axis = { stroke: text, font: `11px ${style.fontFamily}`, ticks: { show: false }, gap: 4 };
  return {
    width: el.clientWidth, height: 110, legend: { show: false }, tzDate: (s) => (zone.value === 'utc' ? uPlot.tzDate(new Date(s * 1000), 'Etc/UTC') : new Date(s * 1000)),
    cursor: { x: range.current !== undefined, y: false, points: { show: false }, drag: { x: range.current !== undefined, y: false, setScale: false } },
    scales: { x: { range: () => [start, end] }, y: { range: (_u, _min, max) => [0, Math.max(max * 1.1, 2)] } },
    axes: [
      { ...axis, size: 20, grid: { show: false }, incrs: inDays ? [day, 2 * day, 3 * day] : tickMinutes.map((m) => m * 60), values: (_u, ticks) => ticks.map((s) => new Intl.DateTimeFormat('en-GB', { ...tick, ...(zone.value === 'utc' ? { timeZone: 'UTC' } : {}) }).format(s * 1000)) },
      { ...axis, side: right, size: 44, space: 28, grid: { stroke: colour('--line'), width: 1 }, ...(format ? { size: 64, values: (_u, ticks) => ticks.map((v) => (v ? format(v) : '0')) } : {}) },
    ],
    series: [{}, ...lines.map((l, i): uPlot.Series => ({
      stroke: colour(l.colour), width: l.kind === 'bars' ? 0 : 1.75,
      points: { show: false, size: 4, fill: colour(l.colour), filter: () => (l.kind === 'bars' ? null : lonePoints(data.values[i] ?? [])) },
      ...(l.kind === 'dashed' ? { dash: [4, 3], width: 1.25 } : {}),
      ...(l.kind === 'area' ? { fill: colour(l.colour, 0.08) } : {}),
      ...(l.kind === 'bars' ? { fill: colour(l.colour), paths: uPlot.paths.bars?.({ size: [0.8, 8] }) } : {}),
    }))],
    hooks: {
      setSelect: [(u) => {
        if (u.select.width < 4) return;
        const time = (px: number) => new Date(u.posToVal(px, 'x') * 1000);
        range.current?.(time(u.select.left), time(u.select.left + u.select.width));
      }],
      drawClear: [(u) => {
        u.ctx.save();
        u.ctx.fillStyle = colour('--text-3', 0.12);
        for (const [first, last] of data.gaps) {
          const left = Math.max(u.valToPos(first - step / 2, 'x', true), u.bbox.left);
          u.ctx.fillRect(left, u.bbox.top, u.valToPos(last + step / 2, 'x', true) - left, u.bbox.height);
        }
        u.ctx.restore();
      }],
      draw: [(u) => {
        u.ctx.save();
        u.ctx.strokeStyle = u.ctx.fillStyle = colour('--text-2');
        u.ctx.setLineDash([1 * devicePixelRatio, 3 * devicePixelRatio]);
        u.ctx.font = `${11 * devicePixelRatio}px ${style.fontFamily}`;
        let free = Infinity; // labels end left of this
        for (const m of marks.toReversed()) {
          const x = u.valToPos(m.at, 'x', true);
          if (x < u.bbox.left || x > u.bbox.left + u.bbox.width) continue;
          u.ctx.beginPath();
          u.ctx.moveTo(x, u.bbox.top);
          u.ctx.lineTo(x, u.bbox.top + u.bbox.height);
          u.ctx.stroke();
          const width = u.ctx.measureText(m.word).width + 8 * devicePixelRatio;
          const left = x - width < u.bbox.left ? x : x - width;
          if (left + width > free) continue;
          u.ctx.textAlign = 'left';
          u.ctx.fillText(m.word, left + 4 * devicePixelRatio, u.bbox.top + 9 * devicePixelRatio);
          free = left;
        }
        u.ctx.restore();
      }],
    },
  };
}

/** A value between two gaps has no line, so it gets a dot. */
function lonePoints(values: readonly (number | null)[]): number[] | null {
  const lone = values.flatMap((v, i) => (v !== null && (values[i - 1] ?? null) === null && (values[i + 1] ?? null) === null ? [i] : []));
  return lone.length > 0 ? lone : null;
}
