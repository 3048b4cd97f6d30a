import type { JSX } from 'preact';

import { say } from '../frame/toast';
import { Icon } from './icon';

export async function copy(text: string, what: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    say({ text: `Copied ${what}` });
  } catch {
    say({ text: `Could not copy ${what}: the clipboard needs HTTPS or localhost`, bad: true });
  }
}

/** An id that can be copied whole, also where it is cut. */
export function Copy({ text, what }: { text: string; what: string }): JSX.Element {
  return <button class="copy" type="button" aria-label={`Copy ${what}`} title={`Copy ${what}`} onClick={() => void copy(text, what)}><Icon name="copy" /></button>;
}
