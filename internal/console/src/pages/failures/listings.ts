import type { Listing } from '../../parts/export';
import { list } from '../../words';

/** The lists behind the failures page. Not every filter of the page exists in each. */
export function listingsOf(query: URLSearchParams): [Listing, ...Listing[]] {
  const get = (name: string) => query.get(name) ?? undefined;
  const ignoring = (words: Record<string, string>) => {
    const set = Object.entries(words).filter(([name]) => query.has(name)).map(([, word]) => word);
    return set.length > 0 ? `This list is not filtered by ${list(set)}.` : '';
  };
  const filters = { consumer: get('consumer'), eventType: get('eventType'), errorText: get('errorText') };
  const state = { exhausted: { exhausted: true }, retrying: { exhausted: false }, postponed: { planned: true }, skipped: { status: 'skipped' } }[get('show') ?? ''] ?? { status: ['failed', 'skipped'] };
  const events: Listing = {
    word: 'Events', path: 'events', filters: { ...filters, errorCode: get('errorCode'), ...state },
    note: 'Failures of webhook endpoints are under Groups and Dead letters.', wider: ignoring({ handler: 'handler' }),
  };
  const groups: Listing = { word: 'Groups', path: 'failure-groups', filters, wider: ignoring({ show: 'state', errorCode: 'error code', handler: 'handler' }) };
  const letters: Listing = { word: 'Dead letters', path: 'dead-letters', filters: { ...filters, subscription: get('handler') }, wider: ignoring({ show: 'state', errorCode: 'error code' }) };
  // The first is the one that keeps most of the filters.
  if (query.has('handler')) return [letters, groups, events];
  return groups.wider && get('show') !== 'held' ? [events, groups, letters] : [groups, events, letters];
}
