import type { Listing } from '../../parts/export';

/** The lists behind the failures page. Taps' failures are in the groups and the dead letters, not in the events. */
export function listingsOf(query: URLSearchParams): [Listing, ...Listing[]] {
  const get = (name: string) => query.get(name) ?? undefined;
  const filters = { consumer: get('consumer'), eventType: get('eventType'), errorText: get('errorText') };
  const state = { exhausted: { exhausted: true }, retrying: { exhausted: false }, skipped: { status: 'skipped' } }[get('show') ?? ''] ?? { status: ['failed', 'skipped'] };
  const events: Listing = {
    word: 'Events', path: 'events', filters: { ...filters, errorCode: get('errorCode'), ...state },
    note: 'Failures of taps and webhook endpoints are under Groups and Dead letters.',
  };
  const ignored = query.has('show') || query.has('errorCode') ? 'The filters by state and error code do not apply here.' : undefined;
  const groups: Listing = { word: 'Groups', path: 'failure-groups', filters, note: ignored };
  const letters: Listing = { word: 'Dead letters', path: 'dead-letters', filters, note: ignored };
  return ignored && get('show') !== 'held' ? [events, groups, letters] : [groups, events, letters];
}
