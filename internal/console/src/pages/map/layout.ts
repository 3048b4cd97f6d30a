import { narrow } from '../../parts/narrow';
import { link } from '../../router';
import { count } from '../../words';
import type { Box, Layer, Line } from './diagram';
import {
  conditionOfGap, conditionOfHandler, conditionOfLoad, type Connection, connectionsOf, distinct, failing, fine, type MapType, nobody, serviceLink, sum, typeName, worst,
} from './model';

/** More boxes or lines than these cannot be followed by eye. */
function limits(): { maxBoxes: number; maxLines: number } {
  return narrow.value ? { maxBoxes: 10, maxLines: 14 } : { maxBoxes: 16, maxLines: 30 };
}

/** Failing first, then the busiest. Rates are compared roughly, so that a refresh seldom changes the choice. */
function byWeight(a: Connection, b: Connection): number {
  const weight = (c: Connection) => (failing(c) > 0 ? 100 : 0) + Math.ceil(Math.log2(1 + c.perMinute));
  return weight(b) - weight(a) || a.from.localeCompare(b.from) || a.to.localeCompare(b.to);
}

function lineOf(c: Connection): Line {
  return { ...c, dashed: c.to === nobody };
}

function writerBox(name: string, connections: readonly Connection[]): Box {
  return { id: name, name, href: serviceLink(name), condition: conditionOfLoad(sum(connections.filter((c) => c.from === name))) };
}

function handlerBox(name: string, connections: readonly Connection[], types: readonly MapType[]): Box {
  const load = sum(connections.filter((c) => c.to === name));
  if (name === nobody) {
    return { id: name, name: 'Nobody', href: link('map', { show: 'unhandled' }), perMinute: load.perMinute, condition: { ...worst(types.flatMap((t) => t.unhandled.map(conditionOfGap))), word: 'unhandled' } };
  }
  const handlers = types.flatMap((t) => t.handlers.filter((h) => h.service === name));
  const busy = handlers.filter((h) => !h.idle);
  const condition = worst([conditionOfLoad(load) ?? fine, ...(busy.length > 0 ? busy : handlers).map((h) => conditionOfHandler({ ...h, retrying: 0, exhausted: 0 }))]);
  return { id: name, name, href: serviceLink(name), perMinute: load.perMinute, condition };
}

function published(name: string, types: readonly MapType[]): number {
  return types.flatMap((t) => t.writers).reduce((total, w) => total + (w.service === name ? w.perMinute : 0), 0);
}

export interface Mesh {
  boxes: Box[];
  lines: Line[];
  total: number;
  /** If the mesh is too large: the service whose neighbours are shown, or '' for what is failing. */
  part?: string;
}

/** Each service once. Of a large mesh, what is failing, or else the best connected service and its neighbours. */
export function overview(types: readonly MapType[]): Mesh {
  const { maxLines } = limits();
  const all = connectionsOf(types).sort(byWeight);
  const ends = (connections: readonly Connection[]) => distinct(connections.flatMap((c) => [c.from, c.to]));
  const everyone = distinct([...ends(all), ...types.flatMap((t) => t.handlers.map((h) => h.service))]);
  const boxes = new Map(everyone.map((name): [string, Box] => [name, { ...handlerBox(name, all, types), perMinute: 0 }]));
  // In a cycle, the first box goes to the left: the service that sends to the most others.
  const sends = Map.groupBy(all, (c) => c.from);
  const reach = (name: string) => sends.get(name)?.length ?? 0;
  const mesh = (names: readonly string[], lines: readonly Connection[]): Mesh => ({ boxes: names.toSorted((a, b) => reach(b) - reach(a)).flatMap((name) => boxes.get(name) ?? []), lines: lines.map(lineOf), total: all.length });
  if (all.length <= maxLines && everyone.length <= maxLines) return mesh(everyone, all);
  const stalled = (name: string) => (boxes.get(name)?.condition?.rank ?? 0) > 6;
  const troubled = all.filter((c) => failing(c) > 0 || stalled(c.to)).sort((a, b) => Number(stalled(b.to)) - Number(stalled(a.to))).slice(0, maxLines);
  if (troubled.length > 0) return { ...mesh(ends(troubled), troubled), part: '' };
  const of = (name: string) => all.filter((c) => c.from === name || c.to === name);
  const [centre = ''] = everyone.filter((name) => name !== nobody).map((name) => [name, of(name).length] as const).sort((a, b) => b[1] - a[1])[0] ?? [];
  const lines = of(centre).slice(0, maxLines);
  return { ...mesh(distinct([centre, ...ends(lines)]), lines), part: centre };
}

const others = '\n';

/** One side of a focus. The lightest connections share one box, if there are too many. */
function side(connections: readonly Connection[], end: 'from' | 'to', box: (name: string) => Box): { boxes: Box[]; lines: Line[] } {
  const { maxBoxes } = limits();
  const sorted = connections.toSorted(byWeight);
  const rest = sorted.length > maxBoxes ? sorted.splice(maxBoxes - 1) : [];
  sorted.sort((a, b) => Number(a.to === nobody) - Number(b.to === nobody) || a[end].localeCompare(b[end]));
  const boxes = sorted.map((c): Box => ({ ...box(c[end]), perMinute: c.perMinute }));
  if (rest[0]) {
    boxes.push({ id: others, name: count(rest.length, 'other service'), perMinute: sum(rest).perMinute, condition: conditionOfLoad(sum(rest)) });
    sorted.push({ ...rest[0], ...sum(rest), [end]: others });
  }
  return { boxes, lines: sorted.map(lineOf) };
}

function around(centre: Layer, heads: [string, string], into: readonly Connection[], outOf: readonly Connection[], types: readonly MapType[]): Layer[] {
  const before = side(into, 'from', (name) => writerBox(name, into));
  const after = side(outOf, 'to', (name) => handlerBox(name, outOf, types));
  return [{ head: heads[0], ...before }, { ...centre, lines: after.lines }, { head: heads[1], boxes: after.boxes }].filter((l) => l.boxes.length > 0);
}

/** A service between those that send to it and those that it sends to. */
export function aroundService(name: string, types: readonly MapType[]): Layer[] {
  const all = connectionsOf(types);
  const written = types.filter((t) => t.writers.some((w) => w.service === name));
  const centre = { head: 'Service', boxes: [{ id: name, name, focused: true }] };
  return around(centre, ['Gets events from', 'Sends events to'], all.filter((c) => c.to === name), all.filter((c) => c.from === name), written);
}

/** A type between its writers and its handlers. */
export function aroundType(t: MapType): Layer[] {
  const [id, all] = [t.eventType, connectionsOf([t])];
  const into = distinct(t.writers.map((w) => w.service)).map((from) => ({ from, to: id, ...sum([]), perMinute: published(from, [t]) }));
  const outOf = distinct([...all.map((c) => c.to), ...t.handlers.map((h) => h.service)]).map((to) => ({ from: id, to, ...sum(all.filter((c) => c.to === to)) }));
  return around({ head: 'Type', boxes: [{ id, name: typeName(t), focused: true }] }, ['Writes or publishes', 'Handles'], into, outOf, [t]);
}
