import type { Schemas } from '../../api/client';
import { findOutbox, several } from '../../api/outboxes';
import { link, type Query } from '../../router';
import { number } from '../../words';

/** Consoles of other outboxes are named by servers that know them. */
export type Group = Schemas['FailureGroup'] & {
  consoleUrl?: string;
  /** The search that the counts are limited to. Every link and action must carry it. */
  errorText?: string | undefined;
  /** Set if this stands for one variant of a group. */
  variant?: string;
};

export function isMixed(g: Group): boolean {
  return (g.variantCount ?? 0) > 1;
}

/** None of its events has failed: their handler has asked to run them later. */
export function onlyPostponed(g: Group): boolean {
  return !!g.planned && g.planned === g.total;
}

/** An edited copy has taken the place of each of its events, so none can be replayed. */
export function onlyReplaced(g: Group): boolean {
  return g.replaced === g.total;
}

export function variantOf(g: Group, { key, ...counts }: Schemas['FailureVariant']): Group {
  return { ...g, sampleError: undefined, ...counts, variant: key, variantCount: 1 };
}

export function codeOf(variant = ''): string {
  return variant === 'none' ? 'no code' : variant.replaceAll('/', ' ');
}

/** "280 × 503, 20 × 422". */
export function mixOf(g: Group, most = 3): string {
  const more = (g.variantCount ?? 0) - most;
  return (g.variants ?? []).slice(0, most).map((v) => `${number(v.total)} × ${codeOf(v.key)}`).join(', ') + (more > 0 ? ` and ${number(more)} more` : '');
}

/** Added to the note of an action on a whole group. */
export function withMix(g: Group, note: string | undefined): string | undefined {
  return isMixed(g) ? `This group mixes different errors: ${mixOf(g)}. ${note ?? ''}` : note;
}

/** " from billing", for a group that need not be of the outbox shown. */
export function originOf(g: Group): string {
  const name = several.value && g.subscription && findOutbox(g.source)?.name;
  return name ? ` from ${name}` : '';
}

/** "to payouts with 503". */
export function whichOf(g: Group, to: string): string {
  return `to ${to}${originOf(g)}${g.variant ? ` with ${codeOf(g.variant)}` : ''}${g.errorText ? ` whose error contains “${g.errorText}”` : ''}`;
}

export interface GroupFilter {
  consumer: string;
  eventType: string;
  fingerprint: string;
  status: 'failed' | 'skipped';
  variant: string | undefined;
  errorText: string | undefined;
}

/** Selects exactly the events that a group counts. The fingerprint implies consumer and type: they make the job's description readable. */
export function filterOf(g: Group): GroupFilter {
  return { consumer: g.consumer, eventType: g.eventType, fingerprint: g.fingerprint, status: g.status === 'skipped' ? 'skipped' : 'failed', variant: g.variant, errorText: g.errorText };
}

/** What the segments show. */
export type Show = 'exhausted' | 'retrying' | 'skipped' | 'held' | 'postponed';

export const sorts = { worst: 'Most severe', latest: 'Last seen', most: 'Most events', newest: 'First seen' } as const;

/** How many of a group a segment counts. */
export const counted: Record<Show, (g: Group) => number> = {
  exhausted: (g) => g.exhausted,
  retrying: (g) => (g.status === 'failed' ? g.retryable - (g.planned ?? 0) : 0),
  postponed: (g) => g.planned ?? 0,
  skipped: (g) => (g.status === 'skipped' ? g.total : 0),
  held: (g) => (g.status === 'held' ? g.total : 0),
};

export function sum(groups: readonly Group[], show: Show): number {
  return groups.reduce((n, g) => n + counted[show](g), 0);
}

/** What the address says of the group that is open beside the list. */
export function queryOf(g: Group): Query {
  return { fingerprint: g.fingerprint, status: g.status, subscription: g.subscription, source: sourceOf(g) };
}

/** A subscription has a group for each outbox in which it fails alike. */
function sourceOf(g: Group): string | undefined {
  return g.subscription ? g.source : undefined;
}

export function keyOf(g: Group): string {
  return [g.status, g.fingerprint, g.subscription ?? '', sourceOf(g) ?? ''].join(' ');
}

/** The key of the group that the address names. Without a source, it names the first that fits. */
export function chosenKey(query: URLSearchParams, all: readonly Group[]): string | undefined {
  const [fingerprint, subscription] = [query.get('fingerprint') ?? '', query.get('subscription') ?? ''];
  if (!fingerprint && !subscription) return undefined;
  const key = [query.get('status') ?? 'failed', fingerprint, subscription, query.get('source') ?? ''].join(' ');
  // Another outbox's link names an owner's group by its subscription, which here is its handler.
  const owned = all.find((g) => keyOf({ ...g, subscription: g.handler ?? '' }) === key);
  return all.map(keyOf).find((k) => k.startsWith(key)) ?? (owned ? keyOf(owned) : key);
}

export function matches(g: Group, query: URLSearchParams): boolean {
  const is = (name: string, value: string) => !query.get(name) || query.get(name) === value;
  const show = query.get('show');
  return is('eventType', g.eventType) && is('errorCode', g.errorCode)
    && (!query.get('consumer') || g.consumer.split(',').includes(query.get('consumer') ?? ''))
    && (!show || !(show in counted) || counted[show as Show](g) > 0);
}

/** The filters that leave groups out of the loaded list, unlike those that only matches applies. */
export function narrowing(query: URLSearchParams): string {
  return [...query].filter(([name]) => ['handler', 'consumer', 'eventType', 'errorText'].includes(name)).join('&');
}

/** The server puts exhausted events first, and then goes by size. Skipped events need nobody, however many they are. */
export function sorted(groups: readonly Group[], by: string | null): readonly Group[] {
  const time = (iso: string) => Date.parse(iso);
  if (by === 'latest') return [...groups].sort((a, b) => time(b.lastSeenAt) - time(a.lastSeenAt));
  if (by === 'most') return [...groups].sort((a, b) => b.total - a.total);
  if (by === 'newest') return [...groups].sort((a, b) => time(b.firstSeenAt) - time(a.firstSeenAt));
  return [...groups].sort((a, b) => Number(a.status === 'skipped') - Number(b.status === 'skipped'));
}

/** The one that opens by itself: the largest failing one of what a link asked for, else the worst. */
export function first(groups: readonly Group[], query: URLSearchParams): Group | undefined {
  if (!query.has('consumer') && !query.has('eventType')) return groups[0];
  const size = (g: Group) => (g.status === 'failed' && !onlyPostponed(g) ? g.total + 1e9 : g.total);
  return groups.reduce<Group | undefined>((best, g) => (!best || size(g) > size(best) ? g : best), undefined);
}

/** Events of a group without a subscription; with them these are exactly those that it counts. */
export function eventsOf(g: Group, more: Query = {}): string {
  return link('events', { fingerprint: g.fingerprint, status: g.status, variant: g.variant, errorText: g.errorText, sort: 'failed', ...more });
}

/** The dead letters of a group with a subscription. */
export function lettersOf(g: Group): string {
  return link('dead-letters', { outbox: '', subscription: g.subscription, source: g.source, consumer: g.consumer, eventType: g.eventType, fingerprint: g.fingerprint, variant: g.variant, errorText: g.errorText });
}
