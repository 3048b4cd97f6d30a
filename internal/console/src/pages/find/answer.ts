import type { Schemas } from '../../api/client';
import { unanswered } from '../../api/outboxes';
import type { Found } from '../../parts/found';
import { lookOf } from '../../parts/health';
import type { Shape } from '../../parts/icon';
import { linkOf, type Step, type Steps } from '../../parts/tree';
import { link } from '../../router';
import { span } from '../../time';
import { count, gist } from '../../words';
import { topicsConsumer } from '../webhooks/endpoints';

export interface Answer {
  sentence: string;
  shape: Shape;
  action?: { word: string; to: string } | undefined;
}

/** All that was found for an id. */
export interface Results {
  id: string;
  records: readonly Found[];
  trace: Schemas['Trace'];
  tree: Steps;
  subscriptions: readonly Schemas['Subscription'][];
}

/** What a handler's state says of its request, the most urgent first. */
const states: readonly [state: string, shape: Shape, verb: string, action: string][] = [
  ['exhausted', 'dead', 'stopped at', 'Review and replay'],
  ['held', 'dead', 'waits behind an exhausted event at', 'View'],
  ['retrying', 'failed', 'is retrying at', 'View'],
  ['running', 'running', 'is running at', 'View'],
  ['not copied', 'pending', 'waits for', 'View'],
  ['pending', 'pending', 'waits for', 'View'],
  ['in flight', 'pending', 'waits for', 'View'],
  ['postponed', 'pending', 'is postponed at', 'View'],
];

const mostLetters = 140;

/** "O-3 stopped at carrier: the carrier knows no address". */
export function answerOf(found: Results): Answer {
  const { id, tree } = found;
  const nodes = tree.nodes.filter((n) => n.own === true || n.depth === 0); // a cause that has failed has not stopped the id
  const wholeRequest = nodes.length === tree.nodes.length && !nodes.some((n) => n.narrowed);
  const own = { ...found, tree: { ...tree, nodes } };
  const answer = whatIsOpen(own) ?? howItEnded(own);
  return { ...answer, sentence: `${wholeRequest && /^[0-9a-f-]{32,36}$/.test(id) ? 'This request' : id} ${answer.sentence}` };
}

function ofSaga(r: Found, sentence: string, shape = r.shape): Answer {
  return { sentence, shape, action: { word: 'Review', to: r.to } };
}

function whatIsOpen({ records, trace, tree, subscriptions }: Results): Answer | undefined {
  const sagas = records.filter((r) => r.page === 'sagas');
  const handlers = tree.nodes.filter((n) => n.kind === 'handler');
  const dead = sagas.find((r) => r.shape === 'dead' || trace.items.some((i) => i.sagaId === r.id && i.details?.['flagged']));
  if (dead) return ofSaga(dead, `needs attention in ${dead.name}${errorOf(handlers.find((n) => n.state === 'exhausted'))}`, 'dead');
  for (const [state, shape, verb, word] of states) {
    const all = handlers.filter((n) => n.state === state).sort((a, b) => Number(a.tap ?? false) - Number(b.tap ?? false));
    const [first] = all;
    if (!first) continue;
    const owner = subscriptions.find((s) => s.kind === 'owner' && s.exists && s.consumers.includes(first.name ?? ''));
    const look = lookOf(owner?.health);
    const othersFlood = owner?.fairBy && look.word === 'behind'; // says nothing about this event's tenant
    if (owner && !othersFlood && !first.errorCode && state !== 'held' && state !== 'running' && look.rank > 0 && !['failing', 'retrying', 'unknown'].includes(look.word)) {
      const sentence = `${first.waitedMs ? `has waited ${span(first.waitedMs)}` : 'waits'} for ${nameOf(first)}, which ${look.word.startsWith('no ') ? 'has' : 'is'} ${look.word}`;
      return { sentence, shape: look.shape, action: { word: 'View', to: link('subscriptions', owner.name) } };
    }
    const [to, more] = [linkOf(first), all.length > 1 ? ` and ${count(all.length - 1, 'other step')}` : ''];
    return { sentence: `${verb} ${nameOf(first)}${more}${errorOf(first)}`, shape, action: to ? { word: first.tap ? 'View' : word, to } : undefined };
  }
  const { waitsFor, why } = trace.items.find((i) => i.details?.['waitsFor'])?.details ?? {}; // the tree lists only the endpoints that have failed
  if (typeof waitsFor === 'string') return { sentence: `waits for ${waitsFor}, which ${String(why)}`, shape: 'pending' };
  const running = sagas.find((r) => r.rank < 2);
  if (running) return ofSaga(running, `is in ${running.name}, which is ${running.status}`);
  if (tree.nodes.some((n) => n.state === 'not copied')) return { sentence: 'waits for the relay', shape: 'pending' };
  if (tree.nodes.some((n) => n.state === 'scheduled')) return { sentence: 'waits for a scheduled event', shape: 'pending' };
  const open = records.find((r) => r.rank < 2 && r.status !== 'scheduled'); // the tree has only the latest requests
  return open && { sentence: `has ${open.name}, which is ${open.status}`, shape: open.shape, action: { word: 'View', to: open.to } };
}

function howItEnded({ records, tree }: Results): Answer {
  const [saga] = records.filter((r) => r.page === 'sagas').sort((a, b) => Date.parse(b.at) - Date.parse(a.at));
  if (saga?.shape === 'skipped') return ofSaga(saga, `was ${saga.status} in ${saga.name}`);
  const latest = tree.nodes.findLast((n) => n.kind === 'request')?.traceId;
  const skipped = tree.nodes.find((n) => n.kind === 'handler' && n.state === 'skipped' && n.traceId === latest);
  if (skipped) return { sentence: `was skipped at ${nameOf(skipped)}`, shape: 'skipped' };
  if (tree.incomplete?.length || unanswered(tree.asked).length > 0) return { sentence: 'has no failure in the part that was read', shape: 'pending' };
  const unowned = tree.nodes.find((n) => n.state === 'taps only' && n.name !== topicsConsumer);
  if (unowned) return { sentence: `reached only the taps of ${nameOf(unowned)}`, shape: 'skipped' };
  return tree.nodes.some((n) => n.kind === 'handler') ? { sentence: 'was handled everywhere', shape: 'done' } : { sentence: 'has no handler', shape: 'skipped' };
}

function nameOf({ name = '' }: Step): string {
  return name === topicsConsumer ? 'webhook endpoints' : name.replace(/^flow-/, 'the flow ');
}

function errorOf(step: Step | undefined): string {
  const [text = ''] = gist(step?.error ?? step?.errorCode).split('\n');
  return text && `: ${text.length > mostLetters ? `${text.slice(0, mostLetters)}…` : text}`;
}
