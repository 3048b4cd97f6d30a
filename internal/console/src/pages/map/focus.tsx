import type { ComponentChildren, JSX } from 'preact';

import { Fields } from '../../parts/fields';
import { Bar, State } from '../../parts/states';
import { link } from '../../router';
import { count, list } from '../../words';
import { Diagram } from './diagram';
import { aroundService, aroundType } from './layout';
import { conditionOfGap, distinct, explain, flagsOf, type MapType, type MeshMap, rate, type Service } from './model';
import { handlerRows, Handlers, Types } from './tables';

export function Section({ title, children }: { title: string; children: ComponentChildren }): JSX.Element {
  return <section class="sec" aria-label={title}><div class="sec-head"><h2>{title}</h2></div>{children}</section>;
}

export function NotOnMap(): JSX.Element {
  return <State icon="search" title="Not on the map"><p>The map shows what outboxes keep and what subscribers handle.</p><a class="btn" href={link('map')}>Show the whole map</a></State>;
}

export function describeService(s: Service): string {
  const flags = flagsOf(s);
  return `Writes or publishes ${count(s.writes, 'type')}, and handles ${count(s.handles, 'type')}.${flags && ` It has ${flags.replace(', ', ' and ')}.`}`;
}

export function ServiceFocus({ map, name }: { map: MeshMap; name: string }): JSX.Element {
  const written = map.types.filter((t) => t.writers.some((w) => w.service === name));
  const handled = handlerRows(map.types, (h) => h.service === name);
  return (
    <>
      <Diagram label={`Connections of ${name}`} layers={aroundService(name, map.types)} />
      {handled.length > 0 && <Section title="Handles"><Handlers label="Its handlers" rows={handled} /></Section>}
      {written.length > 0 && <Section title="Writes or publishes"><Types label="Its types" types={written} /></Section>}
    </>
  );
}

export function describeType(t: MapType): string {
  const by = (verb: string, published: boolean) => {
    const names = distinct(t.writers.filter((w) => !w.consumer === published).map((w) => w.service));
    return names.length > 0 ? `${verb} by ${names.length > 3 ? count(names.length, 'service') : list(names)}. ` : '';
  };
  return t.writers.length === 0 ? 'No outbox keeps an event for these handlers.' : `${by('Published', true)}${by('Written', false)}Events per minute: ${rate(t.perMinute)}.`;
}

export function TypeFocus({ type: t }: { type: MapType }): JSX.Element {
  return (
    <>
      {t.unhandled.map((gap) => <Bar key={gap.consumer} shape={conditionOfGap(gap).shape} kind={gap.reason === 'no_subscriber' ? 'is-info' : ''}>{explain(gap)}</Bar>)}
      <Diagram label={`Writers and handlers of ${t.eventType}`} layers={aroundType(t)} />
      {t.handlers.length > 0 && <Section title="Handlers"><Handlers label="Its handlers" rows={handlerRows([t], () => true)} ofOneType /></Section>}
      {!t.eventType.endsWith('*') && <Fields eventType={t.eventType} heading="h2" />}
    </>
  );
}
