import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { pause, resume } from '../actions/pause';
import { Problem, type Schemas } from '../api/client';
import { several, unanswered } from '../api/outboxes';
import { type Endpoint, useEndpointNames } from '../pages/webhooks/endpoints';
import { lookUp, recordsOf } from '../parts/found';
import { Icon } from '../parts/icon';
import { namesOf } from '../parts/outboxes';
import { called, endpointOf, useSubscriptions, useTopicNames } from '../parts/subscriptions';
import { go, link, type Query } from '../router';
import { findsKey, maySome, mayFor, scopeOf } from '../session';
import { changeTheme } from '../theme';
import { changeZone } from '../time';
import { capital, count } from '../words';
import { allowed } from './allowed';
import { close, Modal } from './dialog';
import { pages } from './pages';
import { share } from './share';
import { overview } from './status';

interface Hit {
  icon: Parameters<typeof Icon>[0]['name'];
  word: string;
  more?: string;
  /** An address, or what to do. */
  to: string | (() => void);
}

type Subscription = Schemas['Subscription'];

function recent(): string[] {
  try {
    return JSON.parse(localStorage.getItem(findsKey) ?? '[]') as string[];
  } catch {
    return [];
  }
}

function remember(id: string): void {
  localStorage.setItem(findsKey, JSON.stringify([id, ...recent().filter((r) => r !== id)].slice(0, 10)));
}

/** What was pasted, without quotes and blanks; of a traceparent the trace's id. */
export function cleaned(text: string): string {
  const id = text.trim().replace(/^["'`]+|["'`,]+$/g, '');
  return /^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}$/.exec(id)?.[1] ?? id;
}

/** Whether it is rather an id than a word of this console. This only orders the hits: any text is looked up. */
function idLike(text: string): boolean {
  return /[0-9:/@]/.test(text);
}

/** Records come first. Until some are found, Enter opens the likeliest hit. */
function ranked(id: string, trace: Trace | Problem | undefined, names: Hit[], errors: Hit[]): Hit[] {
  if (trace && !(trace instanceof Problem)) return [...found(id, trace), ...names, ...errors];
  const standIn = searching(id, trace);
  if (idLike(id)) return [standIn, ...names, ...errors];
  return trace ? [...names, ...errors, standIn] : [...names, standIn, ...errors];
}

/** Finds anything by its id, and pages, subscribers, endpoints and types by their names. */
export function Palette({ start = '' }: { start?: string }): JSX.Element {
  const [text, setText] = useState(start);
  const [at, setAt] = useState(0);
  const id = cleaned(text);
  const subscriptions = useSubscriptions(0);
  const topics = useTopicNames();
  const endpoints = useEndpointNames();
  const asks = id !== '' && maySome('outbox:event:view');
  const trace = useTrace(asks ? id : '');
  const names = [...named(id, subscriptions.value ?? [], [...endpoints.values()]), ...inTopics(id, topics)];
  const earlier = id ? [] : recent().map((r): Hit => ({ icon: 'clock', word: r, to: link('find', { id: r }) }));
  const hits = asks ? ranked(id, trace, names, inErrors(text.trim())) : [...earlier, ...names];
  const current = Math.min(at, hits.length - 1);
  const open = (hit: Hit | undefined) => {
    if (!hit) return;
    if (trace && !(trace instanceof Problem)) remember(id);
    close();
    if (typeof hit.to === 'string') go(hit.to);
    else hit.to();
  };
  const keys = (e: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (step) {
      e.preventDefault();
      setAt(Math.max(0, Math.min(hits.length - 1, current + step)));
    }
    if (e.key === 'Enter') {
      e.preventDefault(); // the focus returns to the button that opened the palette, and the key would press it
      open(hits[current]);
    }
  };
  return (
    <Modal class="palette" label="Search">
      <input
        class="input" type="text" data-first enterkeyhint="go" autocomplete="off" spellcheck={false} placeholder="Search by id, page, subscriber or type" aria-label="Search"
        role="combobox" aria-expanded={hits.length > 0} aria-controls="hits" aria-activedescendant={hits[current] ? `hit-${current}` : undefined}
        value={text} onInput={(e) => { setText(e.currentTarget.value); setAt(0); }} onKeyDown={keys}
      />
      <div class="hits" id="hits" role="listbox" aria-label="Results">
        {hits.map((hit, i) => (
          <a key={`${i} ${hit.word}`} id={`hit-${i}`} role="option" tabIndex={-1} href={typeof hit.to === 'string' ? hit.to : undefined} aria-selected={i === current} onClick={(e) => { e.preventDefault(); open(hit); }}>
            <Icon name={hit.icon} /><span class="clip">{hit.word} <span class="dim">{hit.more}</span></span>
          </a>
        ))}
      </div>
      <p class="vh" role="status">{count(hits.length, 'result')}</p>
    </Modal>
  );
}

function inTopics(text: string, types: readonly string[]): Hit[] {
  const found = text ? types.filter((type) => type.toLowerCase().includes(text.toLowerCase())) : [];
  return found.slice(0, 5).map((type) => ({ icon: 'stream', word: type, more: 'topic', to: link('topics', type) }));
}

function inErrors(errorText: string): Hit[] {
  return [{ icon: 'failures', word: `Search errors for “${errorText}”`, to: link('failures', { errorText }) }];
}

type Trace = Awaited<ReturnType<typeof lookUp>>;

function useTrace(id: string): Trace | Problem | undefined {
  const [state, set] = useState<{ id: string; trace: Trace | Problem }>();
  useEffect(() => {
    if (!id) return;
    const stop = new AbortController();
    const timer = setTimeout(() => {
      lookUp(id, stop.signal).then((trace) => set({ id, trace }), (e: unknown) => e instanceof Problem && set({ id, trace: e }));
    }, 200);
    return () => {
      clearTimeout(timer);
      stop.abort();
    };
  }, [id]);
  return state?.id === id ? state.trace : undefined;
}

/** Stands in for the results while there are none. */
function searching(id: string, problem: Problem | undefined): Hit {
  const more = !problem ? 'searching…' : problem.status === 404 ? 'nothing has this id: search payloads' : problem.message;
  return { icon: 'search', word: id, more, to: link('find', { id }) };
}

function found(id: string, trace: Trace): Hit[] {
  const also: Hit[] = trace.also ? [{ ...trace.also, word: capital(trace.also.word) }] : [];
  const records = recordsOf(trace);
  const missing = unanswered(trace.asked);
  const partial = missing.length > 0 ? `incomplete: ${namesOf(missing)} did not answer` : '';
  if (records.length === 0) return partial ? [...also, { icon: 'search', word: id, more: partial, to: link('find', { id }) }] : also;
  const exact = records.filter((r) => r.id === id);
  return [
    ...[...exact, ...records.filter((r) => r.id !== id)].slice(0, 8).map((r): Hit => ({ icon: r.page, word: r.name, more: `${several.value && r.outbox ? `in ${r.outbox}, ` : ''}${r.text}, ${r.status}`, to: r.to })),
    { icon: 'overview', word: `Everything related to ${id}`, more: partial, to: link('find', { id }) },
    ...also,
  ];
}

/** What has a name: subscribers, types, pages, and what can be done from anywhere. */
function named(text: string, subscriptions: readonly Subscription[], endpoints: readonly Endpoint[]): Hit[] {
  const like = (word: string) => word.toLowerCase().includes(text.toLowerCase());
  const causes = overview.peek()?.value?.causes ?? [];
  const names = (all: readonly (string | undefined)[]) => [...new Set(all)].filter((n): n is string => n !== undefined && n !== '*' && like(n));
  const failing = new Set(causes.flatMap((c) => (c.kind === 'events' ? [c.consumer, c.eventType] : [])));
  const of = (name: string, query: Query): Hit => (failing.has(name)
    ? { icon: 'failures', word: name, more: 'failures', to: link('failures', query) }
    : { icon: 'events', word: name, more: 'events', to: link('events', query) });
  const lists = [
    ...names([...causes.map((c) => c.consumer), ...subscriptions.flatMap((s) => (s.withheld ? [] : s.consumers))]).map((consumer) => of(consumer, { consumer })),
    ...names([...causes.map((c) => c.eventType), ...subscriptions.flatMap((s) => s.eventTypes ?? [])]).map((eventType) => of(eventType, { eventType })),
    ...subscriptions.filter((s) => !endpointOf(s.name) && like(s.name)).map((s): Hit => ({ icon: 'subs', word: s.name, more: 'subscriber', to: link('subscriptions', s.name) })),
    ...names(subscriptions.map((s) => s.service)).map((service): Hit => ({ icon: 'subs', word: service, more: 'service', to: link('subscriptions', { service }) })),
    ...endpoints.filter((e) => like(e.name)).map((e): Hit => ({ icon: 'webhooks', word: e.name, more: 'webhook endpoint', to: link('webhooks', e.id) })),
  ];
  const actions: Hit[] = subscriptions.filter((s) => s.exists && mayFor('outbox:subscription:update', scopeOf(s))).map((s) => (s.paused
    ? { icon: 'replay', word: `Resume ${called(s)}`, to: () => resume(s.name, undefined, called(s)) }
    : { icon: 'pause', word: `Pause ${called(s)}`, to: () => pause(s.name, undefined, called(s)) }));
  return [
    ...allowed(pages).filter((p) => like(p.word)).map((p): Hit => ({ icon: p.icon, word: p.word, more: `g ${p.key}`, to: link(p.path) })),
    ...(text ? [...lists, ...actions.filter((a) => like(a.word)), ...settings.filter((s) => like(s.word))] : []),
  ].slice(0, 14);
}

const settings: readonly Hit[] = [
  { icon: 'copy', word: 'Copy link', more: 'Y', to: () => share() },
  { icon: 'theme', word: 'Toggle theme', more: 't', to: changeTheme }, { icon: 'clock', word: 'Toggle UTC or local time', more: 'u', to: changeZone },
];
