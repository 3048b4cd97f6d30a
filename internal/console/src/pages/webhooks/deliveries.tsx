import type { JSX } from 'preact';

import type { Schemas } from '../../api/client';
import type { Live } from '../../api/live';
import { OpenLink } from '../../parts/beside';
import { copy } from '../../parts/copy';
import { Pager } from '../../parts/filters';
import type { Shape } from '../../parts/icon';
import { Part } from '../../parts/states';
import { Mark } from '../../parts/status';
import { type Column, Table } from '../../parts/table';
import { Ago } from '../../parts/when';
import { link, place } from '../../router';
import { may } from '../../session';
import { span } from '../../time';
import { sendAgain } from './acts';
import type { Endpoint } from './endpoints';

export type Attempt = Schemas['WebhookAttempt'];

/** The rows of a batch share their time. */
export function keyOf(a: Attempt): string {
  return `${a.startedAt}_${a.eventId}`;
}

export function shapeOf(a: Attempt): Shape {
  return a.succeeded ? 'done' : 'failed';
}

/** "503", "no answer". */
export function answerOf(a: Attempt): string {
  return a.status ? String(a.status) : 'no response';
}

interface Props { live: Live<Schemas['WebhookAttemptPage']>; endpoint: Endpoint; open: string | undefined; again: () => void }

export function Deliveries({ live, endpoint, open, again }: Props): JSX.Element {
  const cursor = place.value.query.get('cursor') ?? '';
  const outcome = place.value.query.get('outcome') ?? '';
  const hrefOf = (a: Attempt) => link('webhooks', endpoint.id, { cursor, outcome, delivery: keyOf(a) });
  const columns: Column<Attempt>[] = [
    { head: 'Response', class: 'c3', width: 'w-st', cell: (a) => <Mark shape={shapeOf(a)}>{answerOf(a)}</Mark> },
    { head: 'Event', class: 'main-cell c1', cell: (a) => <OpenLink href={hrefOf(a)}>{a.eventType}</OpenLink> },
    { head: 'Attempt', class: 'num dim', width: 'w-n', cell: (a) => a.attempt },
    { head: 'Duration', class: 'num dim c5', width: 'w-n', cell: (a) => span(a.durationMs) },
    { head: 'Sent', class: 'num dim c2', width: 'w-ago', cell: (a) => <Ago at={a.startedAt} /> },
  ];
  const keys = {
    r: (a: Attempt) => a.eventType !== 'webhook.ping' && !a.halvedEventIds && may('outbox:webhook-endpoint:update') && sendAgain(endpoint, a.eventId, a.eventType, again),
    y: (a: Attempt) => void copy(a.eventId, "the event id"),
  };
  return (
    <Part live={live} what="the deliveries">{({ items, nextCursor }) => (
      <>
        {items.length > 0
          ? <Table label="Deliveries" rows={items} columns={columns} id={keyOf} name={(a) => `${a.eventType}, ${answerOf(a)}`} href={hrefOf} open={open ?? ''} keys={keys} />
          : <p class="dim">{outcome ? 'No failed deliveries.' : 'No deliveries yet.'}</p>}
        <Pager next={nextCursor}>{items.length > 0 && (outcome ? 'Failed deliveries only' : 'The latest 1,000 are kept')}</Pager>
      </>
    )}</Part>
  );
}
