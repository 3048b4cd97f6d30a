import { Graph, layout } from '@dagrejs/dagre';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';

import { narrow } from '../../parts/narrow';
import { classOf, type Line, OneBox, widthOf } from './diagram';
import type { Mesh } from './layout';
import { nobody, rate, typeLink } from './model';

interface Point { x: number; y: number }

interface Places { width: number; height: number; boxes: Point[]; lines: { bends: Point[]; label: Point }[] }

const box = { width: 160, height: 44 };
const label = { perLetter: 6.2, height: 14, mostLetters: 30 };

function textOf({ types = [] }: Line): string {
  if (narrow.value) return ''; // the boxes need the room
  const [first = ''] = types;
  return (first.length > label.mostLetters ? `${first.slice(0, label.mostLetters - 1)}…` : first) + (types.length > 1 ? ` +${types.length - 1}` : '');
}

/** Boxes are numbered, because the library treats some names specially. */
function place(count: number, lines: readonly [from: number, to: number, letters: number][]): Places {
  const g = new Graph<object, Partial<Point> & typeof box, Partial<Point> & { points?: Point[]; width: number; height: number; labelpos: string }>();
  const whole = { rankdir: 'LR', nodesep: 10, edgesep: 6, ranksep: 72, marginx: 4, marginy: 4, width: 0, height: 0 };
  g.setGraph(whole);
  for (let i = 0; i < count; i++) g.setNode(`s${i}`, { ...box });
  for (const [from, to, letters] of lines.toReversed()) g.setEdge(`s${from}`, `s${to}`, { width: 1 + letters * label.perLetter, height: label.height, labelpos: 'c' });
  layout(g);
  const at = ({ x = 0, y = 0 }: Partial<Point>) => ({ x, y });
  const edges = lines.map(([from, to]) => g.edge(`s${from}`, `s${to}`));
  return {
    width: whole.width, height: whole.height, boxes: Array.from({ length: count }, (_, i) => at(g.node(`s${i}`))),
    lines: edges.map((edge) => {
      // A line is level below its column's widest label, so that no other line crosses a text.
      const half = Math.max(...edges.filter((e) => e.x === edge.x).map((e) => e.width)) / 2;
      const points = edge.points ?? [];
      const way = Math.sign((points.at(-1)?.x ?? 0) - (points[0]?.x ?? 0));
      const bends = points.slice(1, -1).flatMap((p) => (p.x === edge.x ? [{ ...p, x: p.x - way * half }, { ...p, x: p.x + way * half }] : [p]));
      return { bends, label: at(edge) };
    }),
  };
}

/** A line that leaves and enters its boxes at their sides, and is level at each bend. */
function pathOf(from: Point, to: Point, bends: readonly Point[]): string {
  const side = (of: Point, towards: Point) => ({ x: of.x + (Math.sign(towards.x - of.x) * box.width) / 2, y: of.y + Math.max(-14, Math.min(14, (towards.y - of.y) / 12)) });
  const points = [side(from, bends[0] ?? to), ...bends, side(to, bends.at(-1) ?? from)];
  return points.map((p, i) => {
    const before = points[i - 1];
    return before ? `C${(before.x + p.x) / 2} ${before.y} ${(before.x + p.x) / 2} ${p.y} ${p.x} ${p.y}` : `M${p.x} ${p.y}`;
  }).join('');
}

/** Services from left to right, with the event types on the lines. The tables below say the same in words. */
export function MeshGraph({ mesh }: { mesh: Mesh }): JSX.Element {
  const [pointed, point] = useState<string>();
  const index = (id: string) => mesh.boxes.findIndex((b) => b.id === id);
  // The order of lines follows their rates, which must not move the boxes. Paths that go on stay together.
  const order = (id: string) => index(id) - (id === nobody ? 2 * mesh.boxes.length : 0) - (mesh.lines.some((l) => l.from === id && l.to !== id) ? mesh.boxes.length : 0);
  const lines = mesh.lines.filter((l) => l.from !== l.to).sort((a, b) => index(a.from) - index(b.from) || order(a.to) - order(b.to));
  const shape = JSON.stringify([mesh.boxes.length, lines.map((l) => [index(l.from), index(l.to), textOf(l).length])]);
  const places = useMemo(() => place(...(JSON.parse(shape) as Parameters<typeof place>)), [shape]);
  const touches = (l: Line) => l.from === pointed || l.to === pointed;
  return (
    <div class="map map-graph" role="group" aria-label="Connections between services" tabIndex={0} data-pointed={pointed === undefined ? undefined : ''}>
      <svg class="map-lines" viewBox={`0 0 ${places.width} ${places.height}`} style={{ maxWidth: `${places.width}px`, minWidth: `${0.8 * places.width}px` }}>
        <marker id="map-arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" markerUnits="userSpaceOnUse" orient="auto"><polygon points="0 0 8 4 0 8" /></marker>
        {lines.map((l, i) => {
          const [from, to, bends] = [places.boxes[index(l.from)], places.boxes[index(l.to)], places.lines[i]?.bends ?? []];
          return from && to && <path key={i} class={classOf(l, touches(l))} d={pathOf(from, to, bends)} stroke-width={widthOf(l)} marker-end="url(#map-arrow)" />;
        })}
        {lines.map((l, i) => textOf(l) && (
          <a key={i} href={typeLink(l.types?.[0] ?? '')} class={touches(l) ? 'is-lit' : ''} tabIndex={-1}>
            <text {...places.lines[i]?.label}><title>{`${l.types?.join(', ') ?? ''}: ${rate(l.perMinute)} a minute`}</title>{textOf(l)}</text>
          </a>
        ))}
        {mesh.boxes.map((b, i) => {
          const [enter, leave] = [() => point(b.id), () => point(undefined)];
          const { x = 0, y = 0 } = places.boxes[i] ?? {};
          return (
            <foreignObject key={b.id} x={x - box.width / 2} y={y - box.height / 2} {...box} onMouseEnter={enter} onMouseLeave={leave} onFocusIn={enter} onFocusOut={leave}>
              <OneBox box={b} lit={lines.some((l) => touches(l) && (l.from === b.id || l.to === b.id))} />
            </foreignObject>
          );
        })}
      </svg>
    </div>
  );
}
