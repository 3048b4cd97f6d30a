import type { JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { many } from '../../actions/many';
import { Problem } from '../../api/client';
import { type Live, useLive } from '../../api/live';
import { firstMatches } from '../../api/pages';
import { show } from '../../frame/dialog';
import { say } from '../../frame/toast';
import { copy } from '../../parts/copy';
import { failingText, noFailures } from '../../parts/counts';
import { Takeaway } from '../../parts/export';
import { asked, Filters, NoMatchYet, Pager, Segments } from '../../parts/filters';
import { Freshness } from '../../parts/freshness';
import { Head } from '../../parts/head';
import { Icon } from '../../parts/icon';
import { Scope } from '../../parts/outboxes';
import { Part, State } from '../../parts/states';
import { useSubscriptions } from '../../parts/subscriptions';
import { Table, useSelection } from '../../parts/table';
import { link, place, refine } from '../../router';
import { capital, count, stateWord } from '../../words';
import { Bulk } from './bulk';
import { versionOf } from './changed';
import { columns, ColumnsMenu, pageOf } from './columns';
import { decide, nameOf, whyNot, type What } from './deeds';
import type { Kind, Page, Row, Troubles } from './kind';
import { useKnown } from './known';
import { listed } from './opened';
import { chosenState, hasFailed, tabFilter, Tabs, useTabCounts, WithoutCopy } from './tabs';
import { Write } from './write';
import '../../style/records.css';

const ofCommands = [{ word: 'All', query: {} }, ...['failed', 'pending', 'running', 'succeeded', 'skipped'].map((status) => ({ word: capital(stateWord(status)), query: { status } }))];

/** Where is it? All events, or all commands, with filters. */
export function RecordList({ kind }: { kind: Kind }): JSX.Element {
  const known = useKnown(kind);
  const filters = kind.filters.map((f) => ({ ...f, values: f.values ?? known[f.name] }));
  const address = place.value.query;
  const sort = address.get('sort'), cursor = address.get('cursor') ?? undefined;
  const counts = useTabCounts(kind);
  const tab = kind.noun === 'event' ? tabFilter() : {};
  const filter = { ...asked(filters), ...tab };
  const query = { ...filter, ...(sort ? { sort } : {}) };
  const key = [...address].filter(([name]) => name !== 'columns').join('&') + JSON.stringify([tab, Object.keys(filter)]);
  const all = kind.noun === 'event' && place.value.all; // only for reading, because an action runs in one outbox
  const live = useLive<Page>(`${kind.path} ${key}`, (signal) => firstMatches((from) => kind.list({ ...query, limit: 50, ...(from ? { cursor: from } : {}) }, signal, all), cursor), { newer: newerOnes });
  const troubles = useLive<Troubles>(`troubles of ${kind.path}`, kind.troubles);
  const rows = live.value?.items ?? [];
  const selection = useSelection(rows.map((r) => r.id));
  const takeaway = !all && <Takeaway listings={[{ word: capital(kind.path), path: kind.noun === 'event' ? 'events' : 'compensation-commands', filters: query }]} />;
  const noun = `${kind.noun}s`;
  const selectable = !all && chosenState() !== 'scheduled';
  const again = () => {
    live.again();
    counts.again();
  };
  const skipAll = () => many({
    kind: 'skip events', choice: { filter }, which: 'matching the filters', everywhere: all, unpaced: true, after: again,
    note: 'A subscriber that is not paused keeps handling these events until they are skipped.',
  });
  const alone = (what: What) => (row: Row) => {
    const why = all ? 'Open the event, or choose its outbox first.' : whyNot(kind, what, row);
    if (why) {
      say({ text: why, bad: true });
      return;
    }
    versionOf(kind, row).then((etag) => decide(kind, what, row, { etag, after: again }), (e: unknown) => {
      if (!(e instanceof Problem)) throw e;
      say({ text: e.message, bad: true });
      live.again();
    });
  };

  return (
    <>
      <Head tab={kind.noun === 'event' ? 'Events' : 'Commands'} title={kind.noun === 'event' ? 'Events' : 'Commands'} text={all ? 'The events of all outboxes. To act on several at once, choose their outbox.' : <Sentence kind={kind} live={troubles} />} live={{ ...live, again }}>
        {kind.noun === 'event' && chosenState() === 'waiting' && <ActButton icon="skip" permission="outbox:event:skip" onClick={skipAll}>Skip all…</ActButton>}
        <ActButton icon="plus" permission={`${kind.permission}:create`} not={all && 'Choose an outbox first.'} onClick={() => show(<Write kind={kind} />)}>Write {kind.noun === 'event' ? 'an event' : 'a command'}</ActButton>
        <ColumnsMenu />
      </Head>
      <section class="sec" aria-label="Filters">
        {kind.noun === 'event'
          ? <><Tabs counts={counts} /><Filters filters={filters} end={takeaway} /></>
          : <Filters filters={filters.filter((f) => f.name !== 'status')} end={takeaway}><Segments label="Status" choices={ofCommands} /></Filters>}
      </section>
      <section class="sec" aria-labelledby="rows">
        <h2 class="vh" id="rows">Results</h2>
        {kind.noun === 'event' && <Scope asked={live.value?.asked} />}
        <WithoutCopy counts={counts.value} />
        <Freshness of={live.value?.freshness} what={`These ${noun}`} />
        <Part live={live} what={`the ${noun}`} rows={12}>{(page) => {
          listed(kind, page.items.map((r) => r.id));
          if (page.items.length === 0) return <Empty kind={kind} more={page.nextCursor} />;
          return (
            <>
              <Table
                label={noun} rows={page.items} columns={columns(kind)} id={(r) => r.id} name={nameOf} href={(r) => pageOf(kind, r)} {...(selectable && { selection })}
                keys={selection.size > 0 ? {} : { r: alone('replay'), s: alone('skip'), y: (r) => void copy(r.id, `the ${kind.noun} id`) }}
              />
              <Pager next={page.nextCursor}>{kind.noun === 'event' ? <Order /> : 'Newest first'}</Pager>
            </>
          );
        }}</Part>
        {selection.size > 0 && !all && <Bulk kind={kind} rows={rows} filter={filter} selection={selection} after={again} />}
      </section>
    </>
  );
}

function newerOnes(shown: Page, fresh: Page): number {
  const ids = new Set(shown.items.map((r) => r.id));
  return fresh.items.filter((r) => !ids.has(r.id)).length;
}

/** How many need somebody: links to just these. */
function Sentence({ kind, live }: { kind: Kind; live: Live<Troubles> }): JSX.Element | null {
  const t = live.value;
  if (!t) return null;
  const failed = (exhausted: boolean) => link(kind.path, kind.noun === 'event' ? { state: exhausted ? 'exhausted' : 'retrying' } : { status: 'failed' });
  if (t.exhausted + t.retried === 0 && !t.elsewhere) return <>{kind.noun === 'event' ? noFailures(t.incomplete) : 'Commands undo earlier work. None are failing.'}</>;
  if (kind.noun === 'command') {
    const all = t.exhausted + t.retried;
    return <><a class="link" href={failed(true)}>{count(all, 'command')}</a> {all === 1 ? 'is' : 'are'} failing: {failingText({ exhausted: t.exhausted, retrying: t.retried })}.</>;
  }
  return (
    <>
      {t.exhausted > 0 && <><a class="link" href={failed(true)}>{count(t.exhausted, 'event')}</a> {t.exhausted === 1 ? 'is' : 'are'} exhausted. </>}
      {t.retried > 0 && <><a class="link" href={failed(false)}>{count(t.retried, 'event')}</a> {t.retried === 1 ? 'is' : 'are'} retrying. </>}
      {!!t.elsewhere && <>Failing in webhook endpoints or other outboxes: <a class="link" href={link('failures')}>{count(t.elsewhere, 'event')}</a>.</>}
    </>
  );
}

function Order(): JSX.Element {
  const failed = place.value.query.get('sort') === 'failed';
  const state = chosenState();
  if (state && !hasFailed(state)) return <>{state === 'scheduled' ? 'Earliest first.' : 'Newest first.'}</>;
  return (
    <>
      {failed ? 'Sorted by latest failure. ' : 'Newest first. '}
      <button class="link" type="button" onClick={() => refine({ sort: failed ? undefined : 'failed' })}>{failed ? 'Sort by newest' : 'Sort by latest failure'}</button>
    </>
  );
}

/** Why there is nothing to see, and which filter to leave out. */
function Empty({ kind, more }: { kind: Kind; more: string | undefined }): JSX.Element {
  const query = place.value.query;
  const set = kind.filters.filter((f) => query.has(f.name)).map((f) => ({ name: f.name, word: f.word.toLowerCase() }));
  const state = kind.noun === 'event' ? chosenState() : '';
  const none = `No ${state && `${state} `}${kind.noun}s`;
  if (more) return <NoMatchYet next={more} />;
  if (query.has('cursor')) return <State icon="search" title="No older records"><button class="btn" type="button" onClick={() => refine({})}>Back to newest</button></State>;
  if (set.length === 0) return <State icon={kind.path} title={none}>{!state && <p>None have been written yet, or all have been purged.</p>}{state === 'running' && <p>An event is listed here once its handler has run for a second.</p>}</State>;
  return (
    <State icon="search" title={set.length === 1 ? `${none} match this filter` : `${none} match these filters`}>
      {kind.noun === 'event' && query.has('consumer') && <OtherConsumers names={query.getAll('consumer')} />}
      {['', 'handled', 'skipped'].includes(state) && <p>Handled and skipped {kind.noun}s are purged after the retention period.</p>}
      <div class="btns">
        {set.map((f) => <button key={f.name} class="btn" type="button" onClick={() => refine({ [f.name]: undefined })}><Icon name="x" />Remove filter: {f.word}</button>)}
        {set.length > 1 && <a class="btn btn-quiet" href={link(kind.path, { state })}>Clear filters</a>}
      </div>
    </State>
  );
}

/** Explains an empty list for a subscription whose events are addressed to other names, as those of a tap are. */
function OtherConsumers({ names }: { names: readonly string[] }): JSX.Element {
  const named = useSubscriptions(0).value?.filter((s) => s.kind === 'owner' && names.includes(s.name) && !s.consumers.some((c) => names.includes(c))) ?? [];
  return <>{named.map((s) => <p key={s.name}>The events of {s.name} are addressed to <a class="link" href={link('events', { state: chosenState(), consumer: s.consumers })}>{s.consumers.join(', ')}</a>.</p>)}</>;
}
