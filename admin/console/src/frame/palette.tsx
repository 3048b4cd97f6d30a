import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { pause, resume } from '../actions/pause';
import { Problem, type Schemas } from '../api/client';
import { several, unanswered } from '../api/outboxes';
import { lookUp, recordsOf } from '../parts/found';
import { Icon } from '../parts/icon';
import { namesOf } from '../parts/outboxes';
import { called, useSubscriptions, useTopicNames } from '../parts/subscriptions';
import { go, link, type Query } from '../router';
import { may } from '../session';
import { changeTheme } from '../theme';
import { changeZone } from '../time';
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

const stored = 'jetmesh.finds';

function recent(): string[] {
  try {
    return JSON.parse(localStorage.getItem(stored) ?? '[]') as string[];
  } catch {
    return [];
  }
}

function remember(id: string): void {
  localStorage.setItem(stored, JSON.stringify([id, ...recent().filter((r) => r !== id)].slice(0, 10)));
}

/** What was pasted, without quotes and blanks; of a traceparent the trace's id. */
export function cleaned(text: string): string {
  const id = text.trim().replace(/^["'`]+|["'`,]+$/g, '');
  return /^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}$/.exec(id)?.[1] ?? id;
}

/** Whether it is rather an id than a word of this console. */
function idLike(text: string): boolean {
  return /[0-9]/.test(text) || text.includes(':');
}

/** Finds anything by its id, and pages, consumers and types by their names. */
export function Palette({ start = '' }: { start?: string }): JSX.Element {
  const [text, setText] = useState(start);
  const [at, setAt] = useState(0);
  const id = cleaned(text);
  const subscriptions = useSubscriptions(0);
  const topics = useTopicNames();
  const trace = useTrace(idLike(id) ? id : '');
  const hits = [...(id ? found(id, trace) : recent().map((r): Hit => ({ icon: 'clock', word: r, to: link('find', { id: r }) }))), ...named(id, subscriptions.value ?? []), ...inTopics(id, topics), ...inErrors(text.trim())];
  const current = Math.min(at, hits.length - 1);
  const open = (hit: Hit | undefined) => {
    if (!hit) return;
    if (idLike(id) && trace && !(trace instanceof Problem)) remember(id);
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
    if (e.key === 'Enter') open(hits[current]);
  };
  return (
    <Modal class="palette" label="Search">
      <input
        class="input" type="text" data-first enterkeyhint="go" autocomplete="off" spellcheck={false} placeholder="Search by id, page, consumer or type" aria-label="Search"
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
      <p class="vh" role="status">{hits.length} results</p>
    </Modal>
  );
}

function inTopics(text: string, types: readonly string[]): Hit[] {
  const found = text ? types.filter((type) => type.toLowerCase().includes(text.toLowerCase())) : [];
  return found.slice(0, 5).map((type) => ({ icon: 'stream', word: type, more: 'topic', to: link('topics', type) }));
}

function inErrors(errorText: string): Hit[] {
  return errorText && may('outbox:event:view') ? [{ icon: 'failures', word: `Search errors for “${errorText}”`, to: link('failures', { errorText }) }] : [];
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

function found(id: string, trace: Trace | Problem | undefined): Hit[] {
  if (trace === undefined || trace instanceof Problem) return idLike(id) ? [{ icon: 'search', word: id, more: !trace ? 'searching…' : trace.status === 404 ? 'not found' : trace.message, to: link('find', { id }) }] : [];
  const letter: Hit[] = trace.letter === undefined ? [] : [{ icon: 'failures', word: `Dead letter ${trace.letter}`, to: link('dead-letters', trace.letter) }];
  const records = recordsOf(trace);
  const missing = unanswered(trace.asked);
  const partial = missing.length > 0 ? `incomplete: ${namesOf(missing)} did not answer` : '';
  if (records.length === 0) return partial ? [...letter, { icon: 'search', word: id, more: partial, to: link('find', { id }) }] : letter;
  const exact = records.filter((r) => r.id === id);
  return [
    ...letter,
    ...[...exact, ...records.filter((r) => r.id !== id)].slice(0, 8).map((r): Hit => ({ icon: r.page, word: r.name, more: `${several.value && r.outbox ? `in ${r.outbox}, ` : ''}${r.text}, ${r.status}`, to: r.to })),
    { icon: 'overview', word: `Everything related to ${id}`, more: partial, to: link('find', { id }) },
  ];
}

/** What has a name: consumers, types, pages, and what can be done from anywhere. */
function named(text: string, subscriptions: readonly Subscription[]): Hit[] {
  const like = (word: string) => word.toLowerCase().includes(text.toLowerCase());
  const causes = overview.peek()?.value?.causes ?? [];
  const names = (all: readonly (string | undefined)[]) => [...new Set(all)].filter((n): n is string => n !== undefined && n !== '*' && like(n));
  const failing = new Set(causes.flatMap((c) => (c.kind === 'events' ? [c.consumer, c.eventType] : [])));
  const of = (name: string, query: Query): Hit => (failing.has(name)
    ? { icon: 'failures', word: name, more: 'failures', to: link('failures', query) }
    : { icon: 'events', word: name, more: 'events', to: link('events', query) });
  const lists = [
    ...names([...causes.map((c) => c.consumer), ...subscriptions.flatMap((s) => s.consumers)]).map((consumer) => of(consumer, { consumer })),
    ...names([...causes.map((c) => c.eventType), ...subscriptions.flatMap((s) => s.eventTypes ?? [])]).map((eventType) => of(eventType, { eventType })),
  ];
  const actions: Hit[] = !may('outbox:subscription:update') ? [] : subscriptions.filter((s) => s.exists).map((s) => (s.paused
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
