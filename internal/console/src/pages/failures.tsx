import '../style/failures.css';

import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';

import { api, ask, type Schemas } from '../api/client';
import { type Live, useLive } from '../api/live';
import { overview, trouble } from '../frame/status';
import { noFailures, postponedApart } from '../parts/counts';
import { Takeaway } from '../parts/export';
import { errorTextFilter, type Filter, Filters, Segments } from '../parts/filters';
import { Freshness } from '../parts/freshness';
import { Head } from '../parts/head';
import { type Shape, Sign } from '../parts/icon';
import { displayName } from '../parts/names';
import { narrow } from '../parts/narrow';
import { Part, State } from '../parts/states';
import { endpointOf } from '../parts/subscriptions';
import { link, place, refine } from '../router';
import { count, number } from '../words';
import { GroupPane } from './failures/group';
import { chosenKey, counted, first, type Group, keyOf, matches, narrowing, onlyPostponed, queryOf, type Show, sorted, sorts, sum } from './failures/groups';
import { GroupList } from './failures/list';
import { listingsOf } from './failures/listings';
import { useEndpointNames } from './webhooks/endpoints';

type Answer = Schemas['FailureGroupList'];
type Whole = Record<Exclude<Show, 'held'>, number>;

const total = (a: Answer) => a.groups.reduce((n, g) => n + g.total, 0);

/** What fails for the same reason, worst first, and beside it what can be done about one of them. */
export function Failures(): JSX.Element {
  const query = place.value.query;
  const [consumer, eventType] = [query.get('consumer') ?? undefined, query.get('eventType') ?? undefined];
  const errorText = query.get('errorText') || undefined;
  const live = useLive(
    `groups ${consumer ?? ''} ${eventType ?? ''} ${errorText ?? ''}`,
    async (signal): Promise<Answer> => {
      const answer = await ask(api.GET('/api/v1/admin/outbox/failure-groups', { params: { query: { consumer, eventType, errorText } }, signal }));
      return { ...answer, groups: answer.groups.map((g) => ({ ...g, errorText })).sort((a, b) => Number(onlyPostponed(a)) - Number(onlyPostponed(b))) };
    },
    { newer: (shown, fresh) => Math.max(total(fresh) - total(shown), 0) },
  );
  const all: readonly Group[] = live.value?.groups.filter((g) => !query.get('handler') || g.handler === query.get('handler')) ?? [];
  const { chosen, key } = useChosen(all, live.value !== undefined);
  const endpoints = useEndpointNames(all.some((g) => endpointOf(g.subscription)));
  if (narrow.value && key) {
    return <Part live={live} what="the failures">{() => <GroupPane key={key} group={chosen} all={all} endpoints={endpoints} live={live} />}</Part>;
  }
  return (
    <>
      <Summary groups={all} live={live} />
      <Part live={live} what="the failures" rows={8}>{(answer) => (
        <>
          <Choose groups={all} whole={query.has('errorCode') ? undefined : wholeOf(answer)} />
          <Freshness of={answer.freshness} what="Failures in webhook endpoints and other outboxes" />
          <div class="cols cols-pane">
            <section class="sec" aria-labelledby="groups">
              <h2 class="vh" id="groups">Groups</h2>
              <GroupList groups={sorted(all, query.get('sort')).filter((g) => matches(g, query))} current={key} endpoints={endpoints} />
              {answer.freshness.complete && <None groups={all} />}
              <More answer={{ ...answer, groups: [...all] }} />
            </section>
            {key && !narrow.value && <GroupPane key={key} group={chosen} all={all} endpoints={endpoints} live={live} />}
          </div>
        </>
      )}</Part>
    </>
  );
}

/** The group that the address names. Where there is room one is always open; it stays when the list's order changes, and when it has ended. */
function useChosen(all: readonly Group[], read: boolean): { chosen: Group | undefined; key: string | undefined } {
  const query = place.value.query;
  const key = chosenKey(query, all);
  const now = all.find((g) => keyOf(g) === key);
  const filters = narrowing(query);
  const seen = useRef<{ group: Group; filters: string } | undefined>(undefined);
  if (now) seen.current = { group: now, filters };
  const known = seen.current && keyOf(seen.current.group) === key ? seen.current : undefined;
  const filteredOut = known !== undefined && (!matches(known.group, query) || (read && known.filters !== filters));
  // A link to a consumer's failures of one type means the group itself, also on a phone; from there one goes back to the list.
  const linked = useRef(query.has('consumer') && query.has('eventType'));
  useEffect(() => {
    if (!read || place.value.query !== query) return; // an effect runs late, and must not undo a click that came first
    const opens = !narrow.value || linked.current;
    linked.current = false;
    if (!opens || (key && !filteredOut)) return;
    const next = first(sorted(all, query.get('sort')).filter((g) => matches(g, query)), query);
    if (next) refine(queryOf(next), 'replace');
  });
  return { chosen: now, key: filteredOut ? undefined : key };
}

/** An unfiltered list ends after 1,000 groups; the overview counts them all. */
function wholeOf(answer: Answer | undefined): Whole | undefined {
  const all = overview.value?.value?.counts?.all;
  return all && answer?.more && !narrowing(place.value.query) ? postponedApart(all) : undefined;
}

function Summary({ groups, live }: { groups: readonly Group[]; live: Live<Answer> }): JSX.Element {
  const query = place.value.query;
  const consumer = query.get('handler') ?? query.get('consumer');
  const whole = wholeOf(live.value);
  const [dead, retrying, held] = [whole?.exhausted ?? sum(groups, 'exhausted'), whole?.retrying ?? sum(groups, 'retrying'), sum(groups, 'held')];
  const postponed = whole?.postponed ?? sum(groups, 'postponed');
  const to = consumer ? ` in ${displayName(consumer)}` : '';
  const incomplete = live.value?.freshness.complete === false;
  const sentences = [
    dead > 0 && `${count(dead, 'event')}${to} ${dead === 1 ? 'is exhausted and needs' : 'are exhausted and need'} attention.`,
    retrying > 0 && `${dead > 0 ? `${number(retrying)} more` : count(retrying, 'event') + to} ${retrying === 1 ? 'is' : 'are'} retrying.`,
    held > 0 && `${count(held, 'event')} ${held === 1 ? 'is waiting' : 'are waiting'} for a disabled webhook endpoint.`,
    postponed > 0 && `${count(postponed, 'event')} ${postponed === 1 ? 'is' : 'are'} postponed, which is no failure.`,
  ].filter(Boolean);
  return (
    <Head
      tab={dead > 0 ? `Failures (${number(dead)} exhausted)` : 'Failures'} title="Failures" live={live}
      text={live.value && (sentences.join(' ') || (!incomplete && (to || query.has('eventType') || query.has('errorText')) ? 'No failing events match these filters.' : noFailures(incomplete)))}
    >
      <a class="btn btn-quiet" href={link('dead-letters')}>Dead letters</a>
    </Head>
  );
}

const segments: readonly [Show, string, Shape][] = [['exhausted', 'Exhausted', 'dead'], ['retrying', 'Retrying', 'failed'], ['skipped', 'Skipped', 'skipped'], ['held', 'Waiting', 'pending'], ['postponed', 'Postponed', 'pending']];

function Choose({ groups, whole }: { groups: readonly Group[]; whole: Whole | undefined }): JSX.Element {
  const query = place.value.query;
  const others = new URLSearchParams(query);
  others.delete('show');
  const rest = groups.filter((g) => matches(g, others));
  const values = (of: (g: Group) => string) => [...new Set(groups.map(of).filter(Boolean))].sort();
  const filters: readonly Filter[] = [
    { name: 'consumer', word: 'Subscriber', values: values((g) => g.consumer) },
    { name: 'handler', word: 'Handler', show: displayName, values: values((g) => g.handler ?? '') },
    { name: 'eventType', word: 'Type', values: values((g) => g.eventType) },
    errorTextFilter,
    { name: 'errorCode', word: 'Error code', values: values((g) => g.errorCode) },
  ];
  const shown = segments.filter(([show]) => !['held', 'postponed'].includes(show) || query.get('show') === show || groups.some((g) => counted[show](g) > 0));
  return (
    <Filters
      filters={filters}
      end={(
        <span class="btns">
          <Takeaway listings={listingsOf(query)} />
          <select class="btn btn-quiet" aria-label="Sort by" value={query.get('sort') ?? 'worst'} onChange={(e) => refine({ sort: e.currentTarget.value === 'worst' ? undefined : e.currentTarget.value })}>
            {Object.entries(sorts).map(([value, word]) => <option key={value} value={value}>{word}</option>)}
          </select>
        </span>
      )}
    >
      <Segments
        label="State"
        choices={[{ word: 'All', query: { show: undefined } }, ...shown.map(([show, word, shape]) => ({ word: <><Sign shape={shape} />{word} {number(whole && show !== 'held' ? whole[show] : sum(rest, show))}</>, query: { show } }))]}
      />
    </Filters>
  );
}

/** Why the list is empty, if it is. */
function None({ groups }: { groups: readonly Group[] }): JSX.Element | null {
  const query = place.value.query;
  if (groups.some((g) => matches(g, query))) return null;
  const names = ['show', 'handler', 'consumer', 'eventType', 'errorCode', 'errorText'].filter((name) => query.has(name));
  if (names.length === 0) return <State shape="done" title="No failures"><p>New failures appear here automatically.</p></State>;
  return (
    <State icon="search" title="No matching failures">
      <p>{query.has('consumer') ? `No failures in ${query.get('consumer') ?? ''} match these filters.` : 'Try removing some filters.'}</p>
      <button class="btn" type="button" onClick={() => refine(Object.fromEntries(names.map((name) => [name, undefined])))}>Clear filters</button>
    </State>
  );
}

function More({ answer }: { answer: Answer }): JSX.Element {
  const commands = trouble(['commands']).dead;
  const shown = answer.groups.filter((g) => matches(g, place.value.query)).length;
  const groups = answer.groups.length > 0 ? count(answer.groups.length, 'group') : '';
  return (
    <p class="pager">
      <span>{answer.more ? 'Showing the first 1,000 groups. Filter by subscriber or type to see the rest.' : shown < answer.groups.length ? `${number(shown)} of ${groups}` : groups}</span>
      {commands > 0 && shown === answer.groups.length && !place.value.query.has('consumer') && <a class="link" href={link('commands', { status: 'failed' })}>{count(commands, 'command')} also exhausted</a>}
    </p>
  );
}
