import type { ComponentChildren, JSX } from 'preact';

import { api, ask, type Schemas } from '../../api/client';
import { type Live, useLive } from '../../api/live';
import { Pane } from '../../parts/beside';
import { copy } from '../../parts/copy';
import { Bar } from '../../parts/states';
import { At } from '../../parts/when';
import { useKeys } from '../../keys';
import { link, place } from '../../router';
import { me } from '../../session';
import { now, second, span } from '../../time';
import { count, number, stateWord } from '../../words';
import { ErrorText } from './error-text';
import { GroupEvents } from './events';
import { counted, eventsOf, type Group, isMixed, keyOf, narrowing, onlyPostponed, onlyReplaced, queryOf } from './groups';
import { type Endpoints, isDeleted, receiver } from './names';
import { Origin } from './origin';
import { OwnRemedies } from './own';
import { RemediesElsewhere } from './elsewhere';
import { Variants } from './variants';

interface Props {
  /** Undefined: there is nothing of it any more. */
  group: Group | undefined;
  all: readonly Group[];
  endpoints: Endpoints;
  live: Live<Schemas['FailureGroupList']>;
}

/** One group: how bad it is, whether it goes on, what its error says, and what helps. */
export function GroupPane({ group, all, endpoints, live }: Props): JSX.Element {
  useKeys({ y: () => void (group?.sampleId && copy(group.sampleId, 'a sample event id')) });
  const query = Object.fromEntries(place.value.query);
  const title = group && <>{group.eventType || 'All events'} <span class="faint">in {receiver(group, endpoints)}</span></>;
  return (
    <Pane
      name={group ? `${group.eventType || 'All events'} in ${receiver(group, endpoints)}` : narrowing(place.value.query) ? 'No matching events in this group' : 'This group is empty'} title={title} text={group && <p class="dim"><Sentence group={group} /></p>}
      back={{ href: link('failures', { ...query, fingerprint: undefined, status: undefined, subscription: undefined, source: undefined }), word: 'Failures' }} live={live}
    >
      {group ? <Body group={group} endpoints={endpoints} again={live.again} /> : <Gone all={all} />}
    </Pane>
  );
}

function Body({ group: g, endpoints, again }: { group: Group; endpoints: Endpoints; again: () => void }): JSX.Element {
  const latest = useLatest(g);
  const book = runbook(g);
  return (
    <>
      {isMixed(g) && !onlyPostponed(g)
        ? <Variants group={g} to={receiver(g, endpoints)} replayable={!isDeleted(g, endpoints)} again={again} />
        : !neverFailed(g) && <ErrorText text={latest ?? g.sampleError} pattern={g.error} />}
      {!onlyPostponed(g) && <Origin group={g} />}
      {g.subscription ? <RemediesElsewhere group={g} subscription={g.subscription} endpoints={endpoints} again={again} />
        : onlyPostponed(g) || onlyReplaced(g) ? <NoRemedy group={g} /> : <OwnRemedies group={g} again={again} />}
      {book && <p><a class="link" href={book} target="_blank" rel="noreferrer">Runbook for {g.eventType}</a></p>}
      {!g.subscription && <GroupEvents group={g} />}
    </>
  );
}

function neverFailed(g: Group): boolean {
  return g.status === 'skipped' && !g.errorCode && !g.error;
}

function NoRemedy({ group: g }: { group: Group }): JSX.Element {
  return (
    <>
      {onlyPostponed(g) && <Bar kind="is-info" shape="pending">This is no failure. The handler has asked to run these events later, and no attempt is used up.</Bar>}
      <div class="btns"><a class="btn" href={eventsOf(g)}>View events</a></div>
    </>
  );
}

/** The whole text of one of its errors; the group itself has what they share. */
function useLatest(g: Group): string | undefined {
  const id = g.sampleId;
  const live = useLive(`error ${keyOf(g)} ${g.variants?.[0]?.key ?? ''} ${g.errorText ?? ''}`, async (signal) => {
    if (!id || g.status === 'held') return undefined;
    const event = await ask(api.GET('/api/v1/admin/outbox/events/{id}', { params: { path: { id } }, signal }));
    return g.subscription ? event.records?.find((r) => r.subscription === g.subscription)?.errorMessage : event.errorMessage;
  }, { every: 0 });
  return live.value;
}

function runbook(g: Group): string | undefined {
  const [consumer = '', type] = [g.consumer.split(',')[0], g.eventType];
  return me.value?.runbookUrl?.replaceAll('{consumer}', encodeURIComponent(consumer)).replaceAll('{eventType}', encodeURIComponent(type));
}

/** "1,284 failed since 02:41:08: 1,240 are retried, the next in 2 s; 44 are exhausted." Each number opens what it counts. */
function Sentence({ group: g }: { group: Group }): JSX.Element {
  if (g.status === 'held') return <>{count(g.total, 'event')} {g.total === 1 ? 'is waiting' : 'are waiting'} for a disabled webhook endpoint, since <At at={g.firstSeenAt} />.</>;
  const listed = (n: number, more?: Record<string, boolean>): ComponentChildren => (g.subscription ? number(n) : <a href={eventsOf(g, more)}>{number(n)}</a>);
  const are = (n: number) => (n === 1 ? 'is' : 'are');
  if (g.status === 'skipped') {
    const replaced = (n: number) => (n === 1 ? 'was replaced by an edited copy' : 'were replaced by edited copies');
    const when = <>{neverFailed(g) ? 'without a failure, the first' : 'after this error, first seen'} at <At at={g.firstSeenAt} /></>;
    if (onlyReplaced(g)) return <>{listed(g.total)} {replaced(g.total)} {when}.</>;
    const replayable = g.replaced ? `${number(g.replaced)} ${replaced(g.replaced)}, and ${number(g.total - g.replaced)}` : g.total === 1 ? 'It' : 'They';
    return <>{listed(g.total)} {g.total === 1 ? 'was' : 'were'} skipped {when}. {replayable} can still be replayed.</>;
  }
  if (onlyPostponed(g)) return <>{listed(g.total)} {g.total === 1 ? 'event' : 'events'} postponed since <At at={g.firstSeenAt} /><Next at={g.nextRetryAt} what="delivery" />.</>;
  const [retrying, planned] = [counted.retrying(g), counted.postponed(g)];
  const inOutbox = g.postponed - planned;
  const ofState = (state: string, n: number) => <a href={eventsOf(g, { status: undefined, state })}>{number(n)}</a>;
  const retried = retrying > 0 && <>{retrying === g.total ? (g.total === 1 ? 'it' : 'all') : planned > 0 ? ofState('retrying', retrying) : listed(retrying, { exhausted: false })} {are(retrying)} retrying<Next at={g.nextRetryAt} /></>;
  const dead = g.exhausted > 0 && <>{g.exhausted === g.total ? (g.total === 1 ? 'it' : 'all') : listed(g.exhausted, { exhausted: true })} {are(g.exhausted)} exhausted</>;
  return (
    <>
      {planned > 0 ? number(g.total - planned) : listed(g.total)} {g.total - planned === 1 ? 'event' : 'events'} failing since <At at={g.firstSeenAt} />{(retried || dead) && ': '}{retried}{retried && dead && '; '}{dead}.
      {planned > 0 && <> {ofState('postponed', planned)} more {are(planned)} postponed with the same text.</>}
      {inOutbox > 0 && <> {number(inOutbox)} {inOutbox === 1 ? 'is waiting' : 'are waiting'} {g.subscription ? 'without using up attempts, because the endpoint is not accepting events' : 'in the outbox for the next delivery'}.</>}
    </>
  );
}

function Next({ at, what = 'attempt' }: { at: string | undefined; what?: string }): JSX.Element | null {
  if (!at) return null;
  const wait = Date.parse(at) - now.value;
  return <>, next {what} {wait < second ? 'now' : `in ${span(wait)}`}</>;
}

/** Its events were replayed, handled or skipped since the address was made, unless a filter hides them. */
function Gone({ all }: { all: readonly Group[] }): JSX.Element {
  const query = place.value.query;
  const other = all.find((g) => g.fingerprint !== '' && g.fingerprint === query.get('fingerprint'));
  const why = narrowing(query) ? 'The filters hide this group, or its events have been handled or replayed.' : 'Its events have been handled or replayed.';
  return (
    <>
      <p class="dim">{other ? `${count(other.total, 'event')} with this error ${other.total === 1 ? 'is' : 'are'} ${stateWord(other.status)} now.` : why}</p>
      {other && <p><a class="btn" href={link('failures', Object.fromEntries(query), queryOf(other))}>View events</a></p>}
    </>
  );
}
