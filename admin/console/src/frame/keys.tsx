import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { keysAreOn, turnKeys } from '../keys';
import { allowed } from './allowed';
import { close, Dialog } from './dialog';
import { pages } from './frame';

const others: readonly [string, string][] = [
  ['Find an id or a page', '/'], ['Next row', 'j'], ['Previous row', 'k'], ['Open the row', '↵'], ['Select', 'x'], ['Select up to here', 'X'], ['Replay', 'r'], ['Skip', 's'],
  ['Copy the id', 'y'], ['Copy the address', 'Y'], ['Add a filter', 'f'], ['Older page', ']'], ['Newer page', '['], ['UTC or local time', 'u'], ['Pause or go on', 'p'], ['Light or dark', 't'],
];

/** The card behind the question mark. */
export function Keys(): JSX.Element {
  const [on, setOn] = useState(keysAreOn());
  const row = (word: string, keys: string) => <li key={word}>{word}<span>{keys.split(' ').map((k) => <kbd key={k}>{k}</kbd>)}</span></li>;
  return (
    <Dialog title="Keyboard" foot={<><span class="hint">Replay and skip ask before they act.</span><button class="btn" type="button" data-first onClick={close}>Close</button></>}>
      <ul class="keys">{others.map(([word, key]) => row(word, key))}{allowed(pages).map((p) => row(p.word, `g ${p.key}`))}</ul>
      <label class="opt"><input class="check" type="checkbox" checked={on} onChange={() => { turnKeys(!on); setOn(!on); }} /><span>Single keys act</span></label>
    </Dialog>
  );
}
