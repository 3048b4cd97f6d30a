import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { Sign } from '../../parts/icon';
import { type Condition, type Load, rate } from './model';

export interface Box {
  id: string;
  name: string;
  href?: string;
  perMinute?: number;
  condition?: Condition | undefined;
  /** The subject of the page. */
  focused?: boolean;
}

/** A line from a box of one column to a box of the next. */
export interface Line extends Load { from: string; to: string; types?: readonly string[]; dashed?: boolean }

export interface Layer { head: string; boxes: readonly Box[]; lines?: readonly Line[] }

/** Columns of boxes with lines between them. Pointing at a box brings out its lines. The tables below say the same in words. */
export function Diagram({ label, layers }: { label: string; layers: readonly Layer[] }): JSX.Element {
  const [pointed, point] = useState<{ layer: number; id: string }>();
  const rows = Math.max(...layers.map((l) => l.boxes.length));
  const touches = (layer: number, line: Line) => (pointed?.layer === layer && pointed.id === line.from) || (pointed?.layer === layer + 1 && pointed.id === line.to);
  const lit = (layer: number, id: string) => (pointed?.layer === layer && pointed.id === id)
    || layers[layer]?.lines?.some((line) => line.from === id && touches(layer, line)) === true
    || layers[layer - 1]?.lines?.some((line) => line.to === id && touches(layer - 1, line)) === true;
  return (
    <div class={`map map-${layers.length}`} role="group" aria-label={label} data-pointed={pointed ? '' : undefined}>
      {layers.map((layer, i) => {
        const next = layers[i + 1];
        return [
          <div key={layer.head} class="map-layer" role="group" aria-label={layer.head}>
            <span class="map-head">{layer.head}</span>
            <ul>
              {layer.boxes.map((box) => {
                const enter = () => point({ layer: i, id: box.id });
                const leave = () => point(undefined);
                return <li key={box.id} onMouseEnter={enter} onMouseLeave={leave} onFocusIn={enter} onFocusOut={leave}><OneBox box={box} lit={lit(i, box.id)} /></li>;
              })}
            </ul>
          </div>,
          next && (
            <div key={i} class="map-lines">
              <svg viewBox={`0 0 100 ${rows}`} preserveAspectRatio="none" aria-hidden="true">
                {layer.lines?.map((line) => {
                  const [a, b] = [middle(layer, line.from, rows), middle(next, line.to, rows)];
                  return <path key={JSON.stringify([line.from, line.to])} class={classOf(line, touches(i, line))} d={`M0 ${a}C50 ${a} 50 ${b} 100 ${b}`} stroke-width={widthOf(line)} />;
                })}
              </svg>
            </div>
          ),
        ];
      })}
    </div>
  );
}

/** The height of a box's middle, in rows. The boxes of a column share its height evenly. */
function middle(layer: Layer, id: string, rows: number): number {
  return ((layer.boxes.findIndex((box) => box.id === id) + 0.5) * rows) / layer.boxes.length;
}

/** One pixel more for each tenfold rate. */
export function widthOf(line: Line): number {
  return Math.min(1 + Math.log10(1 + line.perMinute), 6);
}

export function classOf(line: Line, lit: boolean): string {
  return [line.exhausted > 0 ? 'is-exhausted' : line.retrying > 0 && 'is-retrying', line.dashed && 'is-dashed', lit && 'is-lit'].filter(Boolean).join(' ');
}

export function OneBox({ box, lit }: { box: Box; lit: boolean }): JSX.Element {
  const said = box.condition && box.condition.rank > 0 ? box.condition : undefined;
  const kind = `map-box ${box.focused ? 'is-focused' : ''} ${lit ? 'is-lit' : ''}`;
  const content = (
    <>
      <b class="clip" title={box.name}>{box.name}</b>
      {said && <span class={`st is-${said.shape}`}><Sign shape={said.shape} /><span class="map-word">{said.word}</span></span>}
      {box.perMinute !== undefined && box.perMinute > 0 && <span class="map-rate">{rate(box.perMinute)}/min</span>}
    </>
  );
  return box.href ? <a class={kind} href={box.href}>{content}</a> : <span class={kind}>{content}</span>;
}
