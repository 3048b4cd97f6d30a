import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';

import { api, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { useFirst, useSteps } from '../parts/beside';
import { Takeaway } from '../parts/export';
import { asked, type Filter, Filters, Pager, Segments } from '../parts/filters';
import { Head } from '../parts/head';
import { type Shape, Sign } from '../parts/icon';
import { narrow } from '../parts/narrow';
import { Part, State } from '../parts/states';
import { Ago } from '../parts/when';
import { link, place, refine } from '../router';
import { now, second, span } from '../time';
import { sagaWord } from '../words';
import { Kinds, StuckFlows, ToFlows } from './flows/kinds';
import { SagaView, subjectOf } from './saga';

type Saga = Schemas['Saga'];

export const shapes: Record<Saga['outcome'], Shape> = { running: 'running', committed: 'done', aborting: 'failed', compensated: 'skipped', dead: 'dead' };

const filters: readonly Filter[] = [
  { name: 'name', word: 'Name' }, { name: 'traceId', word: 'Trace' }, { name: 'createdFrom', word: 'Started after', kind: 'time' }, { name: 'createdTo', word: 'Started before', kind: 'time' },
];

const segments = [
  { word: 'All', query: { outcome: undefined } },
  { word: <><Sign shape="dead" />Dead</>, query: { outcome: 'dead' } },
  { word: <><Sign shape="failed" />Undoing</>, query: { outcome: 'aborting' } },
  { word: <><Sign shape="skipped" />Undone</>, query: { outcome: 'compensated' } },
  { word: <><Sign shape="running" />Running</>, query: { outcome: 'running' } },
  { word: <><Sign shape="done" />Committed</>, query: { outcome: 'committed' } },
];

/** How far did it get, what is undone, and what is left to a person? */
export function Sagas({ id }: { id: string | undefined }): JSX.Element {
  const list = useRef<HTMLDivElement>(null);
  useSteps(list);
  const address = place.value.query.toString();
  const query = { ...asked([...filters, { name: 'outcome', word: '' }]), cursor: place.value.query.get('cursor') ?? undefined };
  const live = useLive(`sagas?${address}`, async (signal) => {
    const get = (extra: object) => ask(api.GET('/api/v1/admin/outbox/sagas', { params: { query: { limit: 30, ...query, ...extra } }, signal }));
    const [page, dead] = await Promise.all([get({}), address ? undefined : get({ outcome: 'dead', limit: 10 })]);
    // Trouble comes first, and once.
    const first = dead?.items ?? [];
    return { ...page, items: [...first, ...page.items.filter((s) => !first.some((d) => d.id === s.id))], dead: first.length };
  }, { newer: (shown, fresh) => fresh.items.filter((s) => !shown.items.some((o) => o.id === s.id)).length });
  const newest = useFirst(address, live.value?.items[0]?.id);
  const chosen = id ?? newest;
  const pane = chosen && <SagaView key={chosen} id={chosen} changed={live.again} />;
  if (narrow.value && pane) return pane;

  return (
    <>
      <Head tab="Sagas" title="Sagas" text={<>{sentence(live.value)} <StuckFlows /></>} live={live}><Kinds current="sagas" /></Head>
      {!address && !id && live.value?.items.length === 0 && <ToFlows />}
      <Filters filters={filters} end={<Takeaway listings={[{ word: 'Sagas', path: 'sagas', filters: { ...query, cursor: undefined } }]} />}><Segments label="Outcome" choices={segments} /></Filters>
      <div class="cols cols-pane">
        <section class="sec" aria-label="Sagas">
          <h2 class="vh">All sagas</h2>
          <Part live={live} what="the sagas">{({ items, nextCursor }) => items.length === 0
            ? <State icon="search" title="No matching sagas"><button class="btn" type="button" onClick={() => refine(Object.fromEntries([...place.value.query.keys()].map((k) => [k, undefined])))}>Clear filters</button></State>
            : (
              <>
                <div class="groups" ref={list}>
                  {items.map((s) => (
                    <a key={s.id} class="group group-plain" href={link('sagas', s.id) + (address && `?${address}`)} aria-current={s.id === chosen || undefined}>
                      <Sign shape={shapes[s.outcome]} label={sagaWord(s.outcome)} />
                      <span class="clip"><b>{s.name}</b> {subjectOf(s)} <span class="dim clip">{summary(s)}</span></span>
                      <span class="n"><span><Ago at={s.createdAt} /></span></span>
                    </a>
                  ))}
                </div>
                <Pager next={nextCursor}>{address ? 'Newest first' : 'Dead sagas first, then newest'}</Pager>
              </>
            )}
          </Part>
        </section>
        {pane}
      </div>
    </>
  );
}

function sentence(page: { dead: number; items: readonly Saga[] } | undefined): string {
  if (!page) return '';
  const undoing = page.items.filter((s) => s.outcome === 'aborting').length;
  const dead = page.dead === 0 ? '' : page.dead === 1 ? '1 saga could not be undone and needs attention. ' : `${page.dead === 10 ? '10 or more' : page.dead} sagas could not be undone and need attention. `;
  return dead + (undoing > 0 ? `${undoing === 1 ? '1 saga is' : `${undoing} sagas are`} being undone.` : '');
}

function summary(s: Saga): string {
  const next = s.dueAt && Date.parse(s.dueAt) > now.value ? `, next attempt in ${span(Date.parse(s.dueAt) - now.value)}` : '';
  switch (s.outcome) {
    case 'running': return `running for ${span(Math.max(now.value - Date.parse(s.createdAt), second / 10))}`;
    case 'committed': return 'committed';
    case 'aborting': return `undoing${next}: ${s.cause ?? ''}`;
    case 'compensated': return `undone: ${s.cause ?? ''}`;
    case 'dead': return `undo failed: ${s.undoError ?? 'no error was recorded'}`;
  }
}
