import type { components } from '../../api/schema';
import { lookOf, withPause } from '../../parts/health';
import type { Shape } from '../../parts/icon';
import { link } from '../../router';
import { count, number } from '../../words';

export type MeshMap = components['schemas']['MeshMap'];
export type Service = components['schemas']['MapService'];
export type MapType = components['schemas']['MapType'];
export type Handler = components['schemas']['MapHandler'];
export type Unhandled = components['schemas']['MapUnhandled'];

export interface Load { perMinute: number; retrying: number; exhausted: number }

/** The events that one service sends to another. */
export interface Connection extends Load { from: string; to: string; types?: string[] }

/** The receiver of unhandled events. No service has an empty name. */
export const nobody = '';

export const serviceLink = (service: string): string => link('map', { service });
export const typeLink = (type: string): string => link('map', { type });

export function typeName(t: MapType): string {
  return t.eventType === '*' ? 'any type' : t.eventType;
}

export function rate(perMinute: number): string {
  return number(perMinute < 10 ? Math.round(perMinute * 10) / 10 : Math.round(perMinute));
}

export function failing(of: Pick<Load, 'retrying' | 'exhausted'>): number {
  return of.retrying + of.exhausted;
}

export function sum(loads: readonly Load[]): Load {
  const total = { perMinute: 0, retrying: 0, exhausted: 0 };
  for (const load of loads) add(total, load);
  return total;
}

function add(to: Load, load: Load): void {
  to.perMinute += load.perMinute;
  to.retrying += load.retrying;
  to.exhausted += load.exhausted;
}

export function distinct(names: readonly string[]): string[] {
  return [...new Set(names)].sort();
}

/** The writers whose events reach a consumer without a handler: those that write to it, or else those that publish. */
export function writersOf(t: MapType, gap: Unhandled): MapType['writers'] {
  const direct = t.writers.filter((w) => w.consumer === gap.consumer);
  return direct.length > 0 ? direct : t.writers.filter((w) => !w.consumer);
}

export function connectionsOf(types: readonly MapType[]): Connection[] {
  const all = new Map<string, Connection>();
  const connect = (from: string, to: string, t: MapType, load: Load) => {
    const key = JSON.stringify([from, to]);
    const connection = all.get(key) ?? { from, to, ...sum([]) };
    add(connection, load);
    const known = connection.types ?? [];
    connection.types = [...new Set(failing(load) > 0 ? [typeName(t), ...known] : [...known, typeName(t)])]; // a line has room for the first
    all.set(key, connection);
  };
  for (const t of types) {
    for (const h of t.handlers) for (const input of h.from) connect(input.service, h.service, t, input);
    for (const gap of t.unhandled) for (const w of writersOf(t, gap)) connect(w.service, nobody, t, { ...sum([]), perMinute: w.perMinute });
  }
  return [...all.values()];
}

export function matches(t: MapType, text: string): boolean {
  const names = [
    t.eventType, ...t.writers.flatMap((w) => [w.service, w.consumer]), ...[...t.handlers, ...t.unhandled].flatMap((h) => [h.service, h.subscription, h.consumer]),
  ];
  return names.some((name) => name?.toLowerCase().includes(text));
}

/** The worst thing to say about a row; a higher rank comes first. */
export interface Condition { shape: Shape; word: string; rank: number }

export const fine: Condition = { shape: 'done', word: 'ok', rank: 0 };
const idle: Condition = { shape: 'pending', word: 'no events', rank: 1 };

export function conditionOfLoad(load: Pick<Load, 'retrying' | 'exhausted'>): Condition | undefined {
  if (load.exhausted > 0) return { shape: 'dead', word: `${number(load.exhausted)} exhausted`, rank: 6 };
  return load.retrying > 0 ? { shape: 'failed', word: `${number(load.retrying)} retrying`, rank: 5 } : undefined;
}

const missing: Condition = { shape: 'failed', word: 'no handler', rank: 4 };

const standstills: Partial<Record<Handler['state'], Condition>> = {
  paused: { shape: 'skipped', word: 'paused', rank: 3 }, stopped: { shape: 'failed', word: 'no process', rank: 3 },
};

/** The verdict on a handler's subscription. Failures are left out: the map counts them by type. */
function conditionOfSubscription(h: Handler): Condition | undefined {
  if (!h.health) return standstills[h.state]; // webhook endpoints
  const look = lookOf(h.health);
  if (look.rank <= 0 || ['failing', 'retrying', 'blocked'].includes(look.word)) return standstills[h.state];
  return { ...look, rank: look.rank > 2 ? 7 : 3 };
}

export function conditionOfHandler(h: Handler): Condition {
  const found = [conditionOfSubscription(h), conditionOfLoad(h), h.state === 'missing' ? missing : undefined, h.idle ? idle : undefined];
  return withPause(worst(found.filter((c) => c !== undefined)), h.health);
}

/** A topic without subscribers loses nothing, so it is no warning. */
export function conditionOfGap(gap: Unhandled): Condition {
  if (gap.reason === 'no_subscriber') return { shape: 'skipped', word: 'no subscriber', rank: 2 };
  return { shape: 'failed', word: gap.reason === 'no_handler' ? 'no handler' : 'not started', rank: 4 };
}

export function worst(conditions: readonly Condition[]): Condition {
  return conditions.reduce((a, b) => (b.rank > a.rank ? b : a), fine);
}

export function conditionOfType(t: MapType): Condition {
  return worst([conditionOfLoad(t) ?? fine, ...t.unhandled.map(conditionOfGap), ...t.handlers.map(conditionOfHandler)]);
}

export function flagsOf(s: Service): string {
  return [s.unhandled > 0 && count(s.unhandled, 'unhandled type'), s.idle > 0 && count(s.idle, 'idle handler')].filter(Boolean).join(', ');
}

export function explain(gap: Unhandled): string {
  if (gap.reason === 'no_subscriber') return 'Nobody subscribes to this type. Its events stay in the log for their retention.';
  if (gap.reason === 'no_subscription') return `No service has started the subscriber ${gap.consumer ?? ''}. Its events wait until one does.`;
  return `${gap.subscription ?? gap.consumer ?? ''} has no handler for this type${gap.subscription && gap.subscription !== gap.consumer ? `, which is addressed to ${gap.consumer ?? ''}` : ''}.`;
}

/** Whether a handler's events stand still, or fail. */
export function inTrouble(h: Handler): boolean {
  return failing(h) > 0 || (conditionOfSubscription(h)?.rank ?? 0) > 6;
}

/** What is the matter with each service, if anything. */
export function conditionsOfServices({ services, types }: Pick<MeshMap, 'services' | 'types'>): Map<string, Condition> {
  const handlers = Map.groupBy(types.flatMap((t) => t.handlers), (h) => h.service);
  return new Map(services.map((s) => [s.name, worst([conditionOfLoad(s) ?? fine, ...(handlers.get(s.name) ?? []).map((h) => conditionOfSubscription(h) ?? fine)])]));
}
