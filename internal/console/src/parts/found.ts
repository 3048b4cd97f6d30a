import { api, ask, Problem, type Schemas } from '../api/client';
import { everywhere } from '../api/outboxes';
import { link } from '../router';
import { inStateWords, sagaWord, stateWord } from '../words';
import type { Shape } from './icon';
import { letterNumbered, type Named, otherWithId } from './named';
import { findOwnEvents, seesOnlyOwnEvents } from './owntrace';

type Trace = Schemas['Trace'];

/** A record that has to do with an id. */
export interface Found {
  id: string;
  page: 'events' | 'commands' | 'sagas';
  to: string;
  /** The name of its outbox, if all were asked. */
  outbox: string | undefined;
  name: string;
  text: string;
  status: string;
  shape: Shape;
  at: string;
  /** Of a copy: the id of its published event, or of the original that a tap listens to. */
  copyOf: string;
  /** 0 is in trouble, 1 goes on, 2 has ended. */
  rank: number;
}

const looks: Record<string, [Shape, number]> = {
  exhausted: ['dead', 0], retrying: ['failed', 0], postponed: ['pending', 1], scheduled: ['pending', 1], 'not copied': ['pending', 1], held: ['pending', 1], 'no subscribers': ['skipped', 2], 'before start': ['skipped', 2], erased: ['skipped', 2], 'in flight': ['pending', 1],
  failed: ['dead', 0], dead: ['dead', 0], pending: ['pending', 1], dispatching: ['pending', 1], running: ['running', 1], aborting: ['running', 1], undoing: ['running', 1], undone: ['skipped', 2], resolved: ['skipped', 2], skipped: ['skipped', 2], replaced: ['skipped', 2], compensated: ['skipped', 2],
};

/** The records of a trace, each once, those in trouble first. Copies follow their original. */
export function recordsOf(trace: Trace): Found[] {
  const found: Found[] = [];
  for (const i of trace.items) {
    const page = ({ event: 'events', command: 'commands', saga: 'sagas' } as const)[i.kind as string];
    const id = i.kind === 'event' ? i.eventId : i.kind === 'command' ? i.commandId : i.sagaId;
    if (!page || !id || found.some((h) => h.id === id)) continue;
    const said = (name: string) => {
      const value = i.details?.[name];
      return typeof value === 'string' ? value : '';
    };
    const postponed = i.details?.['planned'] === true;
    const status = postponed ? 'postponed' : said('state') || said('status') || said('outcome') || (i.status ?? '');
    const [shape, rank] = looks[status] ?? ['done', 2];
    const of = /^(?:written|scheduled for \S+): (?:command )?\S+ of (.*) to \S+$/.exec(i.summary)?.[1] ?? `${said('aggregateType')} ${said('aggregateId')}`;
    const outbox = said('outbox') || undefined;
    if (i.details?.['flow']) {
      found.push({ id, page, outbox, to: link('flows', id, { outbox }), name: said('name'), text: `flow for ${of}${said('step') && `, at ${said('step')}`}`, status, shape, at: i.at, rank, copyOf: '' });
      continue;
    }
    if (i.details?.['published']) {
      found.push({ id, page, outbox, to: link('published', id, { outbox }), name: said('eventType'), text: `published for ${of}: ${inStateWords(postponed ? said('subscribers').replace('retrying', status) : said('subscribers'))}`, status: status === 'taps only' ? 'delivered' : stateWord(status), shape, at: i.at, rank, copyOf: '' });
      continue;
    }
    found.push({
      id, page, outbox, to: link(status === 'scheduled' ? 'scheduled' : page, id, { outbox }), name: said('eventType') || said('commandType') || said('name'), text: i.kind === 'saga' ? 'saga' : `${i.kind === 'command' ? 'command ' : ''}for ${of}, to ${said('consumer') || 'subscribers'}`,
      status: i.kind === 'saga' ? sagaWord(status) : stateWord(status), shape, at: i.at, rank, copyOf: said('publishedId') || said('originalId'),
    });
  }
  found.sort((a, b) => a.rank - b.rank || Date.parse(b.at) - Date.parse(a.at));
  const ids = new Set(found.map((r) => r.id));
  const copies = Map.groupBy(found, (r) => r.copyOf);
  const withCopies = (r: Found): Found[] => [r, ...(copies.get(r.id) ?? []).flatMap(withCopies)];
  return found.filter((r) => !ids.has(r.copyOf)).flatMap(withCopies);
}

/** All that has to do with an id, in all outboxes, and what else has that id. */
export async function lookUp(id: string, signal: AbortSignal): Promise<Trace & { also: Named | undefined }> {
  const letter = letterNumbered(id, signal); // an aggregate may have the same number
  try {
    if (seesOnlyOwnEvents()) return { ...await findOwnEvents(id, signal), also: await letter };
    return { ...await ask(api.GET('/api/v1/admin/outbox/trace/{id}', { params: { path: { id } }, signal, ...everywhere() })), also: await letter };
  } catch (e) {
    const missing = e instanceof Problem && (e.status === 404 || e.status === 503);
    const also = missing && (await letter ?? await otherWithId(id, signal));
    if (also) return { id, items: [], also };
    throw e;
  }
}
