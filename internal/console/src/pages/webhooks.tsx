import '../style/subs.css';

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { ActButton } from '../actions/act';
import { api, ask } from '../api/client';
import { useLive } from '../api/live';
import { OpenLink } from '../parts/beside';
import { Count, countsOf, Failing, unlisted } from '../parts/counts';
import { Head } from '../parts/head';
import { stateWords } from '../parts/health';
import { narrow } from '../parts/narrow';
import { Search, searched } from '../parts/search';
import { Part, State } from '../parts/states';
import { Mark } from '../parts/status';
import { useCountedSubscriptions } from '../parts/subscriptions';
import { type Column, Table } from '../parts/table';
import { Ago } from '../parts/when';
import { link, refine } from '../router';
import { may } from '../session';
import { second } from '../time';
import { count, list, number } from '../words';
import { answerOf } from './webhooks/deliveries';
import { conditionOf, type Endpoint, sorted, useEndpoints } from './webhooks/endpoints';
import { EndpointView } from './webhooks/endpoint';
import { create } from './webhooks/form';

/** Does the partner get it, and if not, what does it answer? */
export function Webhooks({ id }: { id: string | undefined }): JSX.Element {
  const live = useEndpoints();
  const all = sorted(live.value ?? []);
  const view = id && <EndpointView key={id} id={id} changed={live.again} />;
  if (narrow.value && view) return view;
  const add = <ActButton icon="plus" main={live.value?.length === 0} permission="outbox:webhook-endpoint:update" onClick={() => create(live.again)}>New endpoint</ActButton>;
  return (
    <>
      <Head tab={id ? `${all.find((e) => e.id === id)?.name ?? id}, webhooks` : 'Webhooks'} title="Webhooks" text={live.value && summary(all)} live={live}>{add}</Head>
      <section class="sec" aria-label="Endpoints">
        <h2 class="vh">Endpoints</h2>
        <Part live={live} what="the webhook endpoints">{() => (all.length > 0 ? <List all={all} open={id} /> : (
          <State icon="webhooks" title="No endpoints yet"><p>An endpoint receives events as signed HTTP requests, with retries. Every response is logged here.</p></State>
        ))}</Part>
      </section>
      {view}
    </>
  );
}

function summary(all: readonly Endpoint[]): string {
  const names = (which: readonly Endpoint[]) => (which.length > 3 ? count(which.length, 'endpoint') : list(which.map((e) => e.name)));
  const unwell = sorted(all).filter((e) => conditionOf(e).rank > 0);
  const said = [...Map.groupBy(unwell, (e) => conditionOf(e).word)].map(([word, which]) => `${names(which)} ${stateWords(word, which.length)}.`);
  return all.length > 0 && said.length === 0 ? 'All endpoints are healthy.' : said.join(' ');
}

const few = 5;
const step = 100;
const asked = 20;

/** Trouble first. Above an open endpoint only a few others are shown, so that it stays in sight. */
function List({ all, open }: { all: readonly Endpoint[]; open: string | undefined }): JSX.Element {
  const [most, setMost] = useState(step);
  const text = open ? '' : searched();
  const found = all.filter((e) => !text || [e.name, e.url, e.tenant ?? '', ...e.eventTypes, ...e.consumers].some((word) => word.toLowerCase().includes(text)));
  const shown = open ? all.filter((e, i) => i < few || e.id === open) : found.slice(0, most);
  const lately = new Set(shown.slice(0, asked).map((e) => e.id));
  const subs = useCountedSubscriptions(5 * second, shown.some((e) => e.owner)).value; // only an endpoint that is a subscriber itself has lists
  const counts = (e: Endpoint) => {
    const sub = e.owner ? subs?.find((s) => s.name === e.subscription) : undefined;
    return sub ? countsOf(sub) : unlisted(e.counts, e.subscription);
  };
  const columns: Column<Endpoint>[] = [
    { head: 'State', class: 'c3', width: 'w-st', cell: (e) => <Mark shape={conditionOf(e).shape}>{conditionOf(e).word}</Mark> },
    { head: 'Endpoint', class: 'main-cell c1', cell: (e) => <OpenLink href={link('webhooks', e.id)}>{e.name}</OpenLink> },
    { head: 'Host', class: 'dim', cell: (e) => (e.configured ? 'set in process configuration' : e.url.replace(/^https?:\/\/|\/…$/g, '')) },
    { head: 'Event types', class: 'dim c4', cell: (e) => (e.configured ? 'set in process configuration' : e.eventTypes.length ? e.eventTypes.join(', ') : `all from ${e.consumers.join(', ')}`) },
    { head: 'Waiting', class: 'num', width: 'w-n', cell: (e) => <Count of={counts(e)} state="waiting" /> },
    { head: 'Failing', class: 'c5', width: 'w-failing', cell: (e) => <Failing counts={counts(e)} /> },
    { head: 'Last response', class: 'dim c2', width: 'w-cond', cell: (e) => lately.has(e.id) && <LastAnswer id={e.id} /> },
  ];
  return (
    <>
      {!open && all.length > few && <div class="filters filters-find" role="search"><Search label="Name, host or type" /></div>}
      {shown.length > 0 && <Table label="Endpoints" rows={shown} columns={columns} id={(e) => e.id} name={(e) => e.name} href={(e) => link('webhooks', e.id)} open={open} />}
      {open && shown.length < all.length && <p class="pager"><a class="link" href={link('webhooks')}>All {number(all.length)} endpoints</a></p>}
      {!open && found.length > shown.length && <p class="pager"><span>{number(shown.length)} of {number(found.length)}</span><button class="link" type="button" onClick={() => setMost(most + step)}>Show more</button></p>}
      {found.length === 0 && <State icon="search" title="No matching endpoints"><button class="btn" type="button" onClick={() => refine({ q: undefined })}>Show all</button></State>}
    </>
  );
}

/** The API's list has no answers: the latest is asked for, of the first endpoints alone. */
function LastAnswer({ id }: { id: string }): JSX.Element | null {
  const allowed = may('outbox:webhook-endpoint:view');
  const live = useLive(`last ${id}`, async (signal) => (allowed ? (await ask(api.GET('/api/v1/admin/outbox/webhook-endpoints/{id}/deliveries', { params: { path: { id }, query: { limit: 1 } }, signal }))).items : []), { every: 10 * second });
  const last = live.value?.[0];
  return last ? <>{answerOf(last)}, <Ago at={last.startedAt} /> ago</> : null;
}
