import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';

import { Sign } from '../parts/icon';

interface Toast {
  text: ComponentChildren;
  bad?: boolean;
  /** What can be done about it: an address, or something to call. */
  then?: { word: string; go: string | (() => void) };
}

const toast = signal<Toast | undefined>(undefined);
let timer: ReturnType<typeof setTimeout> | undefined;

/** Says in a corner what was done. Faults stay until they are closed or followed by another message. */
export function say(what: Toast): void {
  clearTimeout(timer);
  toast.value = what;
  if (!what.bad) timer = setTimeout(() => (toast.value = undefined), 8000);
}

export function Toasts(): JSX.Element {
  const t = toast.value;
  const close = () => (toast.value = undefined);
  return (
    <div role={t?.bad ? 'alert' : 'status'}>
      {t && (
        <div class="toast">
          <Sign shape={t.bad ? 'dead' : 'done'} />
          <span>{t.text}</span>
          {t.then && (typeof t.then.go === 'string'
            ? <a class="link" href={t.then.go} onClick={close}>{t.then.word}</a>
            : <button class="link" type="button" onClick={() => { close(); (t.then?.go as () => void)(); }}>{t.then.word}</button>)}
          {t.bad && <button class="link" type="button" onClick={close}>Close</button>}
        </div>
      )}
    </div>
  );
}
