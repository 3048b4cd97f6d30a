import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { keysAreOn, turnKeys } from '../keyswitch';
import { allowed } from './allowed';
import { close, Dialog } from './dialog';
import { pages } from './pages';

const others: readonly [string, string][] = [
  ['Search', '/'], ['Next row', 'j'], ['Previous row', 'k'], ['Open row', '↵'], ['Select', 'x'], ['Select range', 'X'], ['Replay', 'r'], ['Skip', 's'],
  ['Copy id', 'y'], ['Copy link', 'Y'], ['Add filter', 'f'], ['Older page', ']'], ['Newer page', '['], ['Toggle UTC or local time', 'u'], ['Pause live updates', 'p'], ['Toggle theme', 't'],
];

/** The card behind the question mark. */
export function Keys(): JSX.Element {
  const [on, setOn] = useState(keysAreOn());
  const row = (word: string, keys: string) => <li key={word}>{word}<span>{keys.split(' ').map((k) => <kbd key={k}>{k}</kbd>)}</span></li>;
  return (
    <Dialog title="Keyboard shortcuts" foot={<><span class="hint">Replay and skip ask for confirmation.</span><button class="btn" type="button" data-first onClick={close}>Close</button></>}>
      <ul class="keys">{others.map(([word, key]) => row(word, key))}{allowed(pages).map((p) => row(p.word, `g ${p.key}`))}</ul>
      <label class="opt"><input class="check" type="checkbox" checked={on} onChange={() => { turnKeys(!on); setOn(!on); }} /><span>Enable single-key shortcuts</span></label>
    </Dialog>
  );
}
