import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { ActButton } from '../../actions/act';
import { rebuild, subscribe, unsubscribe } from '../../actions/topics';
import { findOutbox, isReachable, other } from '../../api/outboxes';
import { Pane } from '../../parts/beside';
import { Count, NotCopied } from '../../parts/counts';
import { Fields } from '../../parts/fields';
import { oldestWait } from '../../parts/health';
import { Mark } from '../../parts/status';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { may } from '../../session';
import { clock } from '../../time';
import { count, list, number } from '../../words';
import { topicsConsumer } from '../webhooks/endpoints';
import { backlogOf, conditionOf, type Subscriber, type Subscriptions, type Topic } from './condition';

const update = 'outbox:topic:update';
const step = 10;

/** One topic: its subscribers, and its log in each outbox. */
export function TopicPane({ topic: t, subscriptions, back, changed }: { topic: Topic; subscriptions: Subscriptions; back: string; changed: () => void }): JSX.Element {
  const text = t.published === 0 ? 'No outbox has published this type yet.' : `${count(t.published, 'event')} published, ${number(t.kept)} kept.`;
  return (
    <Pane name={t.eventType} text={<p class="dim">{text}</p>} back={{ href: back, word: 'Topics' }}>
      <div class="btns">
        {may('outbox:event:view') && <a class="btn" href={link('published', { eventType: t.eventType })}>Show events</a>}
        <ActButton icon="plus" permission={update} onClick={() => subscribe(t.eventType, changed)}>Subscribe…</ActButton>
      </div>
      <Subscribers topic={t} subscriptions={subscriptions} changed={changed} />
      <Fields eventType={t.eventType} heading="h3" />
      {t.logs.length > 0 && (
        <section class="sec" aria-labelledby="logs">
          <div class="sec-head"><h3 id="logs">Outboxes</h3></div>
          <ul class="topic-list">
            {t.logs.map((log) => (
              <li key={log.source}>
                <b class="clip"><LogName log={log} eventType={t.eventType} /></b><span class="dim">{number(log.kept)} of {number(log.published)} kept</span>
                <small class="dim">
                  Retention: {log.retention}.{log.oldest && <> Oldest event: <Ago at={log.oldest} /> old.</>}{log.purgedUntil && ` Purged up to ${clock(log.purgedUntil)}.`}
                </small>
              </li>
            ))}
          </ul>
        </section>
      )}
    </Pane>
  );
}

function Subscribers({ topic: t, subscriptions, changed }: { topic: Topic; subscriptions: Subscriptions; changed: () => void }): JSX.Element {
  const [text, setText] = useState('');
  const [most, setMost] = useState(step);
  const found = t.subscribers.filter((s) => s.consumer.toLowerCase().includes(text.trim().toLowerCase()))
    .sort((a, b) => conditionOf(b).rank - conditionOf(a).rank || b.lag - a.lag);
  const removed = t.unsubscribed.length > step ? [...t.unsubscribed.slice(0, step), `${number(t.unsubscribed.length - step)} more`] : t.unsubscribed;
  return (
    <section class="sec" aria-labelledby="subscribers">
      <div class="sec-head"><h3 id="subscribers">Subscribers</h3><span class="faint">{number(t.subscribers.length)}</span></div>
      {(t.subscribers.length > step || text) && <input class="input" type="search" aria-label="Find a subscriber" placeholder="Find a subscriber" value={text} onInput={(e) => setText(e.currentTarget.value)} />}
      {found.length === 0
        ? <p class="dim">{text ? 'No subscriber matches.' : 'Nobody subscribes. The events are kept for their retention, so a later subscriber can still get them.'}</p>
        : <ul class="topic-list">{found.slice(0, most).map((s) => <One key={s.consumer} of={s} subscriptions={subscriptions} eventType={t.eventType} changed={changed} />)}</ul>}
      {found.length > most && <p class="pager"><span>{number(most)} of {number(found.length)}</span><button class="link" type="button" onClick={() => setMost(most + 5 * step)}>Show more</button></p>}
      {removed.length > 0 && <p class="faint">Unsubscribed: {list(removed)}.</p>}
    </section>
  );
}

function One({ of: s, subscriptions, eventType, changed }: { of: Subscriber; subscriptions: Subscriptions; eventType: string; changed: () => void }): JSX.Element {
  const c = conditionOf(s);
  const backlog = backlogOf(s, subscriptions);
  return (
    <li>
      <b class="clip">{s.subscription ? <a class="link" href={link('subscriptions', s.subscription)}>{s.consumer}</a> : s.consumer}</b>
      <Mark shape={c.shape}>{c.word}</Mark>
      <small class="dim">
        <Count of={backlog} state="waiting" word="always" />{s.consumer === topicsConsumer && ' at its endpoints'}<NotCopied of={backlog} />
        {backlog.waiting > 0 && oldestWait(s.health) && `, the oldest for ${oldestWait(s.health)}`}. From {s.start ? clock(s.start) : 'the oldest event'}.
        {s.run > 0 && ` Rebuilt ${s.run === 1 ? 'once' : `${s.run} times`}.`} {c.why}
      </small>
      <div class="btns" role="group" aria-label={s.consumer}>
        {s.consumer === topicsConsumer ? <a class="btn" href={link('webhooks', { q: eventType })}>View endpoints</a> : ( // its types follow those of the endpoints
          <>
            <ActButton permission={update} not={!s.subscription && 'No service has started this subscriber.'} onClick={() => rebuild(s.consumer, changed)}>Rebuild…</ActButton>
            <ActButton permission={update} onClick={() => unsubscribe(s.consumer, eventType, changed)}>Unsubscribe…</ActButton>
          </>
        )}
      </div>
    </li>
  );
}

/** The name of a log's outbox, which leads to its events. */
function LogName({ log, eventType }: { log: Topic['logs'][number]; eventType: string }): JSX.Element {
  const name = findOutbox(log.source)?.name ?? log.outbox;
  return may('outbox:event:view') && isReachable(log.source) ? <a href={link('published', { outbox: other(log.source), eventType })}>{name}</a> : <>{name}</>;
}
