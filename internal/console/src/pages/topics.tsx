import '../style/records.css';
import '../style/subs.css';
import '../style/topics.css';

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { api, ask } from '../api/client';
import { useLive } from '../api/live';
import { OpenLink, Pane } from '../parts/beside';
import { copy } from '../parts/copy';
import { Count, NotCopied } from '../parts/counts';
import { Segments } from '../parts/filters';
import { Head } from '../parts/head';
import { narrow } from '../parts/narrow';
import { Search, searched } from '../parts/search';
import { Bar, Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { useCountedSubscriptions } from '../parts/subscriptions';
import { type Column, Table } from '../parts/table';
import { Ago } from '../parts/when';
import { link, place, refine } from '../router';
import { may } from '../session';
import { second } from '../time';
import { count, list, number } from '../words';
import { type Condition, conditionOfTopic, retentionOf, slowestOf, type Topic } from './topics/condition';
import { TopicPane } from './topics/pane';

interface Row { topic: Topic; condition: Condition; slowest: ReturnType<typeof slowestOf> }

const linkTo = (...path: string[]) => link('topics', ...path, Object.fromEntries(place.value.query));

/** The published event types of the whole mesh, and who subscribes to them. */
export function Topics({ type }: { type: string | undefined }): JSX.Element {
  const live = useLive('topics', (signal) => ask(api.GET('/api/v1/admin/outbox/topics', { signal })), { every: 5 * second });
  const subscriptions = new Map(useCountedSubscriptions(5 * second).value?.map((s) => [s.name, s]));
  const rows = (live.value?.items ?? []).map((topic) => ({ topic, condition: conditionOfTopic(topic), slowest: slowestOf(topic, subscriptions) })).sort((a, b) => urgency(b) - urgency(a));
  const topic = live.value?.items.find((t) => t.eventType === type);
  const pane = type && live.value && (topic
    ? <TopicPane key={type} topic={topic} subscriptions={subscriptions} back={linkTo()} changed={live.again} />
    : <Pane name={type} back={{ href: linkTo(), word: 'Topics' }}><p class="dim">No relay has reported this type, and nobody subscribes to it.</p></Pane>);
  if (narrow.value && pane) return pane;
  const stale = live.value?.outboxes.filter((o) => o.stale).map((o) => o.name) ?? [];
  return (
    <>
      <Head tab={type ? `${type}, topics` : 'Topics'} title="Topics" text={live.value && summary(rows)} live={live}>
        {may('outbox:event:view') && <a class="btn" href={link('published')}>Published events</a>}
      </Head>
      {stale.length > 0 && rows.length > 0 && (
        <Bar shape="failed" end={<a class="link nowrap" href={link('doctor')}>Doctor</a>}>
          No active relay serves the topics of {stale.length > 3 ? count(stale.length, 'outbox', 'outboxes') : list(stale)}. Published events wait there, and these numbers may be out of date.
        </Bar>
      )}
      <div class={`cols ${pane ? 'cols-pane-s' : ''}`}>
        <section class="sec" aria-labelledby="topics">
          <h2 class="vh" id="topics">All topics</h2>
          <Part live={live} what="the topics" rows={10}>{() => <List rows={rows} open={type} />}</Part>
        </section>
        {pane}
      </div>
    </>
  );
}

/** A short lag comes and goes, and does not move a row. Topics without subscribers come last. */
function urgency(r: Row): number {
  return r.condition.rank > 1 ? r.condition.rank : Math.min(r.topic.subscribers.length, 1);
}

const tests: Record<string, (r: Row) => boolean> = { behind: (r) => r.condition.rank > 0, unheard: (r) => r.topic.subscribers.length === 0 };

function summary(rows: readonly Row[]): string {
  if (rows.length === 0) return 'No event has been published yet.';
  const consumers = new Set(rows.flatMap((r) => r.topic.subscribers.map((s) => s.consumer)));
  const stopped = rows.filter((r) => r.condition.rank > 2).length;
  return `${count(rows.length, 'topic')} and ${count(consumers.size, 'subscriber')}.${stopped > 0 ? ` A subscriber of ${count(stopped, 'topic')} needs attention.` : ''}`;
}

const step = 50;

function List({ rows, open }: { rows: readonly Row[]; open: string | undefined }): JSX.Element {
  const [most, setMost] = useState(step);
  if (rows.length === 0) return <State icon="stream" title="No topics yet"><p>An event type appears here when a service publishes it, or subscribes to it.</p></State>;
  const test = tests[place.value.query.get('show') ?? ''];
  const found = rows.filter((r) => (test?.(r) ?? true) && named(r.topic, searched()));
  const counted = (name: string) => <span class="faint">{number(rows.filter(tests[name] ?? Boolean).length)}</span>;
  return (
    <>
      <div class="filters filters-find" role="search">
        <Segments label="Show" choices={[
          { word: <>All {counted('')}</>, query: { show: undefined } }, { word: <>Unhealthy {counted('behind')}</>, query: { show: 'behind' } },
          { word: <>No subscribers {counted('unheard')}</>, query: { show: 'unheard' } },
        ]} />
        <Search label="Type, subscriber or outbox" />
      </div>
      {found.length === 0 ? (
        <State icon="search" title="No matching topics">
          <p>{count(rows.length, 'topic')} in total.</p><button class="btn" type="button" onClick={() => refine({ q: undefined, show: undefined })}>Show all</button>
        </State>
      ) : (
        <Table
          label="Topics" rows={found.slice(0, most)} columns={open ? columns.filter((c) => !c.wide) : columns} id={(r) => r.topic.eventType} name={(r) => r.topic.eventType}
          href={(r) => linkTo(r.topic.eventType)} open={open} keys={{ y: (r) => void copy(r.topic.eventType, 'the type') }}
        />
      )}
      {found.length > most && <p class="pager"><span>{number(most)} of {number(found.length)}</span><button class="link" type="button" onClick={() => setMost(most + step)}>Show more</button></p>}
    </>
  );
}

function named(t: Topic, text: string): boolean {
  return !text || [t.eventType, ...t.subscribers.map((s) => s.consumer), ...t.logs.map((log) => log.outbox)].some((word) => word.toLowerCase().includes(text));
}

function few(names: readonly string[], noun: string, plural?: string): string {
  return names.length > 3 ? count(names.length, noun, plural) : names.join(', ');
}

/** Wide columns make room for the pane. */
const columns: readonly (Column<Row> & { wide?: boolean })[] = [
  { head: 'State', class: 'c3', width: 'w-of', cell: (r) => <Mark shape={r.condition.shape}>{r.condition.word}</Mark> },
  { head: 'Type', class: 'main-cell c1', cell: (r) => <OpenLink href={linkTo(r.topic.eventType)}>{r.topic.eventType}</OpenLink> },
  { head: 'Subscribers', class: 'dim c4', wide: true, cell: (r) => few(r.topic.subscribers.map((s) => s.consumer), 'subscriber') },
  { head: 'Outboxes', class: 'dim', wide: true, cell: (r) => few(r.topic.logs.map((log) => log.outbox), 'outbox', 'outboxes') },
  { head: 'Slowest subscriber', class: 'c5 wraps', width: 'w-cond', cell: ({ slowest: s }) => s && <><span class="dim">{s.name}:</span> <Count of={s.counts} state="waiting" word="always" /><NotCopied of={s.counts} /></> },
  { head: 'Kept', class: 'num c2', width: 'w-con', cell: (r) => <>{number(r.topic.kept)}<span class="unit"> kept</span></> },
  { head: 'Oldest', class: 'num dim', width: 'w-n', wide: true, cell: (r) => <Ago at={r.topic.oldest} /> },
  { head: 'Retention', class: 'num dim', width: 'w-con', wide: true, cell: (r) => retentionOf(r.topic) },
];
