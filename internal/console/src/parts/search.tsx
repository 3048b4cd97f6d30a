import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';

import { useKeys } from '../keys';
import { place, refine } from '../router';

/** What the search field of a list asks for. */
export function searched(): string {
  return (place.value.query.get('q') ?? '').trim().toLowerCase();
}

/** Finds in a list that is here already, while one types. */
export function Search({ label }: { label: string }): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  useKeys({ f: () => input.current?.focus() });
  return (
    <input
      ref={input} class="input" type="search" aria-label={label} placeholder={label} autocomplete="off" spellcheck={false}
      value={place.value.query.get('q') ?? ''} onInput={(e) => refine({ q: e.currentTarget.value }, 'replace')}
    />
  );
}
