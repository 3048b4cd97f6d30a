import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { close, Dialog, show } from '../frame/dialog';
import { chosenOutbox, type Query, root } from '../router';
import { me } from '../session';
import { copy } from './copy';
import { Code } from './json';

/** A list as the API and the command line know it. */
export interface Listing {
  /** "Failed events". */
  word: string;
  path: keyof typeof commands;
  /** By the API's names. */
  filters: Query;
  /** How it differs from what the page shows. */
  note?: string | undefined;
  /** Set if it holds more than the page shows: which filters it lacks. */
  wider?: string | undefined;
}

const commands = {
  events: 'events ls', 'failure-groups': 'events summary --errors', 'dead-letters': 'dead ls', audit: 'audit ls', 'compensation-commands': 'commands ls', sagas: 'sagas ls',
  'scheduled-events': 'scheduled ls',
};

const exportable = new Set<Listing['path']>(['events', 'failure-groups', 'dead-letters', 'audit']);

/** Flags that are not the parameter's name in kebab case. */
const flags: Record<string, string> = {
  consumer: 'subscriber', state: 'status', eventType: 'type', commandType: 'type', idempotencyKey: 'key', createdFrom: 'since', createdTo: 'until', writtenFrom: 'since', writtenTo: 'until',
  failedFrom: 'failed-since', fingerprint: 'group', planned: 'postponed', from: 'since', to: 'until', source: 'outbox',
};

/** A dead letter has both a consumer and a subscription, and each has its own flag. */
const deadLetterFlags: Record<string, string> = { ...flags, consumer: 'consumer' };

/** These flags take their values with commas; the others are repeated. */
const joined = new Set(['status', 'consumer', 'eventType']);

function valuesOf(value: Query[string]): string[] {
  return (typeof value === 'object' ? value : [String(value ?? '')]).filter(Boolean);
}

function quoted(word: string): string {
  return /^[\w.,:/@+=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

function commandOf({ path, filters }: Listing, ...more: string[]): string {
  const words = Object.entries(filters).flatMap(([name, value]) => {
    const flag = '--' + ((path === 'dead-letters' ? deadLetterFlags : flags)[name] ?? name.replace(/[A-Z]/g, (c) => '-' + c.toLowerCase()));
    const values = valuesOf(value);
    return (joined.has(name) && values.length > 1 ? [values.join()] : values).map((v) => `${flag}${name === 'exhausted' || name === 'planned' ? '=' : ' '}${quoted(v)}`);
  });
  if (chosenOutbox.value && !filters['source']) words.push('--outbox', quoted(chosenOutbox.value));
  return ['jetmesh', commands[path], ...words, ...more, '--admin-url', quoted(me.value?.consoleUrl ?? location.origin + root.slice(0, -1))].join(' ');
}

/** Stands beside filters. The command is that of the first listing; the export offers all. */
export function Takeaway({ listings }: { listings: readonly [Listing, ...Listing[]] }): JSX.Element {
  const command = commandOf(listings[0]);
  const copyCommand = () => {
    const { wider } = listings[0];
    if ('clipboard' in navigator && !wider) { // plain HTTP has no clipboard
      void copy(command, 'the command');
      return;
    }
    show(
      <Dialog title="Copy as command" foot={<button class="btn" type="button" onClick={close}>Close</button>}>
        {wider && <p>{wider} The command selects more than this page shows.</p>}
        <Code text={command} />
      </Dialog>,
    );
  };
  return (
    <span class="btns">
      <button class="btn btn-quiet" type="button" onClick={copyCommand}>Copy as command</button>
      {exportable.has(listings[0].path) && <button class="btn btn-quiet" type="button" onClick={() => show(<Export listings={listings} />)}>Export…</button>}
    </span>
  );
}

/** The server streams the file, and the browser writes it to disk: the page never holds it. */
function Export({ listings }: { listings: readonly [Listing, ...Listing[]] }): JSX.Element {
  const [listing, setListing] = useState(listings[0]);
  const [wanted, setWanted] = useState(false);
  const payloads = wanted && listing.path === 'events';
  const download = (format: string, word: string, main = false) => {
    const outbox = chosenOutbox.value || undefined;
    const scope = listing.path === 'dead-letters' ? { source: outbox } : { outbox }; // as on their page
    const query = new URLSearchParams(Object.entries({ ...scope, ...listing.filters, format, payloads: payloads || undefined }).flatMap(([name, value]) => valuesOf(value).map((v) => [name, v])));
    return <a class={`btn ${main ? 'btn-main' : ''}`} href={`${root}api/v1/admin/outbox/${listing.path}/export?${query.toString()}`} download onClick={() => setTimeout(close)}>{word}</a>;
  };
  return (
    <Dialog
      title={listings.length > 1 ? 'Export' : `Export ${listing.word.toLowerCase()}`} text="Exports everything that matches the filters, not just this page."
      foot={<><button class="btn" type="button" onClick={close}>Cancel</button>{download('jsonl', 'JSON Lines')}{download('csv', 'CSV', true)}</>}
    >
      {listings.length > 1 && (
        <div class="seg" role="group" aria-label="What to export">
          {listings.map((l) => <button key={l.path} type="button" aria-pressed={l.path === listing.path} onClick={() => setListing(l)}>{l.word}</button>)}
        </div>
      )}
      {listing.note && <p class="dim">{listing.note}</p>}
      {listing.wider && <p class="dim">{listing.wider}</p>}
      {listing.path === 'events' && <label><input class="check" type="checkbox" checked={wanted} onChange={() => setWanted(!wanted)} /> Include payloads and headers</label>}
      <Code text={commandOf(listing, '--export csv', ...(payloads ? ['--payloads'] : []))} />
    </Dialog>
  );
}
