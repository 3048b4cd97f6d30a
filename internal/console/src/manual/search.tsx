import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';

import { keysAreOn } from '../keyswitch';
import { Icon } from '../parts/icon';
import { count } from '../words';
import { type Finder, loadSections } from './sections';

/** The search button and its dialog. It loads the sections when it is first opened. */
export function Search({ root }: { root: string }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [finder, setFinder] = useState<{ find: Finder } | 'loading' | 'failed'>();
  const [text, setText] = useState('');
  const [at, setAt] = useState(0);
  const hits = useMemo(() => (typeof finder === 'object' ? finder.find(text) : []), [finder, text]);

  const open = () => {
    dialog.current?.showModal();
    dialog.current?.querySelector('input')?.select();
    if (finder && finder !== 'failed') return;
    setFinder('loading');
    loadSections(root).then((find) => setFinder({ find }), () => setFinder('failed'));
  };
  useLayoutEffect(() => {
    const shortcut = (e: KeyboardEvent) => {
      const wanted = e.ctrlKey || e.metaKey ? e.key === 'k' : e.key === '/' && keysAreOn();
      if (!wanted || dialog.current?.open) return;
      e.preventDefault();
      open();
    };
    addEventListener('keydown', shortcut);
    return () => removeEventListener('keydown', shortcut);
  });

  const option = (i: number) => dialog.current?.querySelectorAll('a')[i];
  const keys = (e: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (step) {
      e.preventDefault();
      const next = Math.max(0, Math.min(hits.length - 1, at + step));
      setAt(next);
      option(next)?.scrollIntoView({ block: 'nearest' });
    }
    if (e.key === 'Enter') {
      e.preventDefault(); // the focus returns to the button, and the key would press it
      option(at)?.click();
    }
  };
  const close = () => dialog.current?.close();

  return (
    <>
      <button class="find" type="button" onClick={open}><Icon name="search" /><span class="clip">Search</span><kbd>/</kbd></button>
      <dialog class="palette" aria-label="Search the manual" ref={dialog} onClick={(e) => e.target === e.currentTarget && close()}>
        <input
          class="input" type="text" enterkeyhint="go" autocomplete="off" spellcheck={false} placeholder="Search the manual" aria-label="Search the manual"
          role="combobox" aria-expanded={hits.length > 0} aria-controls="manual.hits" aria-activedescendant={hits[at] ? `manual.hit.${at}` : undefined}
          value={text} onInput={(e) => { setText(e.currentTarget.value); setAt(0); }} onKeyDown={keys}
        />
        <div class="hits" id="manual.hits" role="listbox" aria-label="Results" hidden={hits.length === 0}>
          {hits.map(({ link, page, heading, excerpt: [before, match, after] }, i) => (
            <a key={link} id={`manual.hit.${i}`} role="option" tabIndex={-1} href={root + link} aria-selected={i === at} onClick={close}>
              <span class="clip"><b>{heading}</b> {page !== heading && <span class="dim">{page}</span>}</span>
              <span class="excerpt dim">{before}<mark>{match}</mark>{after}</span>
            </a>
          ))}
        </div>
        <p class={hits.length > 0 ? 'vh' : 'hint dim'} role="status">{statusOf(finder, text, hits.length)}</p>
      </dialog>
    </>
  );
}

function statusOf(finder: object | 'loading' | 'failed' | undefined, text: string, hits: number): string {
  if (finder === 'failed') return 'The search could not load. Close it and try again.';
  if (!text.trim()) return 'Type a few words, a flag, a metric or an error code.';
  if (finder === 'loading') return 'Loading…';
  return hits > 0 ? count(hits, 'result') : 'No section has all of these words.';
}
