import '../style/map.css';
import '../style/records.css';
import '../style/subs.css';

import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';

import { api, ask, inOutbox } from '../api/client';
import { useLive } from '../api/live';
import { Segments } from '../parts/filters';
import { Head } from '../parts/head';
import { Icon } from '../parts/icon';
import { Unanswered } from '../parts/outboxes';
import { Search, searched } from '../parts/search';
import { Part, State } from '../parts/states';
import { link, place, refine } from '../router';
import { second } from '../time';
import { count, number } from '../words';
import { describeService, describeType, NotOnMap, Section, ServiceFocus, TypeFocus } from './map/focus';
import { MeshGraph } from './map/graph';
import { overview } from './map/layout';
import { inTrouble, type MapType, matches, type MeshMap, typeName } from './map/model';
import { handlerRows, Handlers, Services, Types } from './map/tables';

/** Which service writes or publishes which type, and which handles it: for the whole mesh, one service or one type. */
export function MapPage(): JSX.Element {
  const live = useLive('map', readMap, { every: 10 * second });
  const query = place.value.query;
  const focus = query.get('service') ?? query.get('type');
  useEffect(() => scrollTo(0, 0), [focus]);
  const service = live.value?.services.find((s) => s.name === query.get('service'));
  const type = live.value?.types.find((t) => t.eventType === query.get('type'));
  const text = focus === null ? live.value && summary(live.value) : service ? describeService(service) : type && describeType(type);
  return (
    <>
      <div>
        {focus !== null && <nav aria-label="Back"><a class="link back" href={link('map')}><Icon name="left" />Map</a></nav>}
        <Head tab={focus === null ? 'Map' : `${focus}, map`} title={type ? typeName(type) : (service?.name ?? focus ?? 'Map')} text={text} live={live}>
          {service && service.subscriptions.length > 0 && <a class="btn" href={link('subscriptions', { q: service.name })}>View subscribers</a>}
          {type?.writers.some((w) => !w.consumer) && <a class="btn" href={link('topics', type.eventType)}>View topic</a>}
        </Head>
      </div>
      <Part live={live} what="the map" rows={10}>
        {(map) => (
          <>
            <Unanswered of={map.outboxes} />
            {!map.complete && <p class="dim">Written types and rates of those outboxes are missing, so their handlers can look idle.</p>}
            {focus === null ? <Whole map={map} /> : service ? <ServiceFocus key={focus} map={map} name={service.name} /> : type ? <TypeFocus key={focus} type={type} /> : <NotOnMap />}
          </>
        )}
      </Part>
    </>
  );
}

function readMap(signal: AbortSignal): Promise<MeshMap> {
  return ask(api.GET('/api/v1/admin/outbox/map', { params: { query: { byService: true } }, signal, ...inOutbox('') }));
}

const unhandled = (types: readonly MapType[]) => types.filter((t) => t.unhandled.length > 0);
const idle = (types: readonly MapType[]) => handlerRows(types, (h) => h.idle);
const failed = (types: readonly MapType[]) => handlerRows(types, inTrouble);

function summary({ services, types }: MeshMap): string {
  const [lost, unused] = [unhandled(types).length, idle(types).length];
  return [
    `${count(services.length, 'service')} and ${count(types.length, 'type')}.`,
    lost > 0 && `Nobody handles ${count(lost, 'type')}.`,
    unused > 0 && `${count(unused, 'handler gets', 'handlers get')} no events.`,
  ].filter(Boolean).join(' ');
}

function Whole({ map }: { map: MeshMap }): JSX.Element {
  if (map.types.length === 0) return <State icon="mesh" title="Nothing on the map yet"><p>A type appears here when a service writes, publishes or handles it.</p></State>;
  const text = searched();
  const types = map.types.filter((t) => matches(t, text));
  const services = map.services.filter((s) => [s.name, ...s.subscriptions].some((name) => name.toLowerCase().includes(text)));
  const views: Record<string, { word: string; n: number; body: JSX.Element } | undefined> = {
    types: { word: 'Types', n: types.length, body: <Types label="Types" types={types} /> },
    failing: { word: 'Failing', n: failed(types).length, body: <Handlers label="Failing handlers" rows={failed(types)} /> },
    unhandled: { word: 'Unhandled', n: unhandled(types).length, body: <Types label="Unhandled types" types={unhandled(types)} /> },
    idle: { word: 'Idle', n: idle(types).length, body: <Handlers label="Idle handlers" rows={idle(types)} /> },
  };
  const view = views[place.value.query.get('show') ?? ''];
  const choice = (word: string, n: number, show?: string) => ({ word: <>{word} <span class="faint">{number(n)}</span></>, query: { show } });
  return (
    <>
      <div class="filters filters-find map-filters" role="search">
        <Segments label="Show" choices={[choice('Services', services.length), ...Object.entries(views).flatMap(([show, v]) => (v ? [choice(v.word, v.n, show)] : []))]} />
        <Search label="Service or type" />
      </div>
      {(view?.n ?? types.length + services.length) === 0 ? (
        <State icon="search" title={text ? 'Nothing matches' : 'None'}><button class="btn" type="button" onClick={() => refine({ q: undefined, show: undefined })}>Show the whole map</button></State>
      ) : view?.body ? <section class="sec" aria-label={view.word}>{view.body}</section> : (
        <>
          {types.length > 0 && <Connections types={types} minutes={map.windowSeconds / 60} />}
          {services.length > 0 && <Section title="Services"><Services services={services} types={map.types} /></Section>}
          {text && types.length > 0 && <Section title="Types"><Types label="Types" types={types} /></Section>}
        </>
      )}
    </>
  );
}

function Connections({ types, minutes }: { types: readonly MapType[]; minutes: number }): JSX.Element {
  const mesh = overview(types);
  return (
    <div class="stack-s">
      {mesh.boxes.length > 0 && <MeshGraph mesh={mesh} />}
      <p class="faint">
        {mesh.part !== undefined && `This shows ${mesh.part ? `${mesh.part} and its neighbours` : 'what is failing'}: ${number(mesh.lines.length)} of ${count(mesh.total, 'connection')}. Search, or open a service, for the others. `}
        A thicker line has had more events in the last {count(minutes, 'minute')}.
      </p>
    </div>
  );
}
