import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';

import { api, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { useFirst, useSteps } from '../../parts/beside';
import { asked, type Filter, Filters, Pager, Segments } from '../../parts/filters';
import { Head } from '../../parts/head';
import { lookOf, oldestWait } from '../../parts/health';
import { Sign } from '../../parts/icon';
import { narrow } from '../../parts/narrow';
import { Bar, Part, State } from '../../parts/states';
import { useSubscriptions } from '../../parts/subscriptions';
import { Ago } from '../../parts/when';
import { link, place, refine } from '../../router';
import { count } from '../../words';
import { Kinds } from './kinds';
import { FlowView } from './pane';
import { shapeOf, summary } from './states';

const filters: readonly Filter[] = [{ name: 'name', word: 'Name' }, { name: 'aggregateId', word: 'Aggregate id' }, { name: 'traceId', word: 'Trace' }];

const segments = [
  { word: 'All', query: { state: undefined, waiting: undefined } },
  { word: <><Sign shape="dead" />Dead</>, query: { state: 'dead', waiting: undefined } },
  { word: <><Sign shape="failed" />Flagged</>, query: { state: 'flagged', waiting: undefined } },
  { word: 'Longest wait', query: { state: undefined, waiting: '0s' } },
  { word: <><Sign shape="running" />Running</>, query: { state: 'running', waiting: undefined } },
  { word: <><Sign shape="failed" />Undoing</>, query: { state: 'undoing', waiting: undefined } },
  { word: <><Sign shape="skipped" />Undone</>, query: { state: 'undone', waiting: undefined } },
  { word: <><Sign shape="done" />Done</>, query: { state: 'done', waiting: undefined } },
];

const mostDead = 10;

/** Lists flows, dead ones first, and shows one beside the list. */
export function Flows({ id }: { id: string | undefined }): JSX.Element {
  const list = useRef<HTMLDivElement>(null);
  useSteps(list);
  const address = place.value.query.toString();
  const given = Object.fromEntries(place.value.query);
  const query = { ...asked([...filters, { name: 'state', word: '' }, { name: 'waiting', word: '' }]), cursor: place.value.query.get('cursor') ?? undefined };
  const live = useLive(`flows?${address}`, async (signal) => {
    const get = (extra: object) => ask(api.GET('/api/v1/admin/outbox/flows', { params: { query: { limit: 30, ...query, ...extra } }, signal }));
    const [page, dead] = await Promise.all([get({}), address ? undefined : get({ state: 'dead', limit: mostDead })]);
    const first = dead?.items ?? [];
    return { ...page, items: [...first, ...page.items.filter((f) => !first.some((d) => d.id === f.id))], dead: first.length };
  }, { newer: (shown, fresh) => fresh.items.filter((f) => !shown.items.some((o) => o.id === f.id)).length });
  const newest = useFirst(address, live.value?.items[0]?.id);
  const chosen = id ?? newest;
  const pane = chosen && <FlowView key={chosen} id={chosen} changed={live.again} />;
  if (narrow.value && pane) return pane;

  return (
    <>
      <Head tab="Flows" title="Sagas" text={sentence(live.value?.dead ?? 0)} live={live}><Kinds current="flows" /></Head>
      <Stalled />
      <Filters filters={filters}><Segments label="State" choices={segments} /></Filters>
      <div class="cols cols-pane">
        <section class="sec" aria-label="Flows">
          <h2 class="vh">All flows</h2>
          <Part live={live} what="the flows">{({ items, steps, nextCursor }) => items.length === 0 ? <Empty names={Object.keys(given)} /> : (
            <>
              {steps && <StepCounts steps={steps} />}
              <div class="groups" ref={list}>
                {items.map((f) => (
                  <a key={f.id} class="group group-plain" href={link('flows', f.id, given)} aria-current={f.id === chosen || undefined}>
                    <Sign shape={shapeOf(f)} label={f.state} />
                    <span class="clip"><b>{f.name}</b> {f.aggregateId} <span class="dim clip">{summary(f)}</span></span>
                    <span class="n"><span><Ago at={f.createdAt} /></span></span>
                  </a>
                ))}
              </div>
              <Pager next={nextCursor}>{given['waiting'] ? 'Longest wait first' : address ? 'Newest first' : 'Dead flows first, then newest'}</Pager>
            </>
          )}
          </Part>
        </section>
        {pane}
      </div>
    </>
  );
}

/** A flow moves only while the subscription of its definition does. */
function Stalled(): JSX.Element {
  const stalled = useSubscriptions().value?.filter((s) => s.name.startsWith('flow-') && s.health && s.health.level !== 'ok') ?? [];
  return (
    <>
      {stalled.slice(0, 3).map(({ name, health }) => (
        <Bar key={name} shape={lookOf(health).shape} end={<a class="link" href={link('subscriptions', name)}>View</a>}>
          The subscriber that runs {name.slice('flow-'.length)}: {lookOf(health).word}.{oldestWait(health) && ` Its oldest event has waited ${oldestWait(health)}.`}
        </Bar>
      ))}
    </>
  );
}

function StepCounts({ steps }: { steps: readonly Schemas['FlowStepCount'][] }): JSX.Element {
  return (
    <ul class="flow-counts" aria-label="Flows by step">
      {steps.map((s) => (
        <li key={`${s.name} ${s.state} ${s.step ?? ''}`}>
          <span><b>{count(s.count, 'flow', 'flows')}</b> of {s.name} {s.state === 'running' ? 'at' : `${s.state} at`} {s.step ?? 'the end'}</span>
          <span class="dim">longest wait <Ago at={s.since} /></span>
        </li>
      ))}
    </ul>
  );
}

function Empty({ names }: { names: readonly string[] }): JSX.Element {
  if (names.length === 0) return <State icon="sagas" title="No flows"><p>A flow is a saga that sends requests and waits for replies. Services start flows with package <code>flow</code>.</p></State>;
  return <State icon="search" title="No matching flows"><button class="btn" type="button" onClick={() => refine(Object.fromEntries(names.map((k) => [k, undefined])))}>Clear filters</button></State>;
}

function sentence(dead: number): string {
  if (dead === 0) return '';
  return dead === 1 ? '1 flow is dead and needs attention.' : `${dead === mostDead ? `${mostDead} or more` : dead} flows are dead and need attention.`;
}
