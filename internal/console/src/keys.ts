import { useLayoutEffect } from 'preact/hooks';

import { isOpen } from './frame/dialog';
import { keysAreOn } from './keyswitch';

type Keys = Record<string, () => void>;

const layers = new Set<Keys>();

/** Keys of a part while it is shown. 'g f' is g, then f. Of two parts that want the same key the later one has it. */
export function useKeys(keys: Keys): void {
  useLayoutEffect(() => { // at once: the next key may come before the next picture
    layers.add(keys);
    return () => void layers.delete(keys);
  });
}

function typing(target: EventTarget | null): boolean {
  return target instanceof HTMLElement && (target.isContentEditable || /^(TEXTAREA|SELECT)$/.test(target.tagName)
    || (target instanceof HTMLInputElement && target.type !== 'checkbox' && target.type !== 'radio'));
}

export function listenToKeys(): void {
  let before = '';
  let since = 0;
  document.addEventListener('keydown', (e) => {
    const find = (e.ctrlKey || e.metaKey) && e.key === 'k';
    if (!find && (e.ctrlKey || e.metaKey || e.altKey || typing(e.target) || !keysAreOn())) return;
    if (isOpen()) return;
    const key = find ? '/' : e.key;
    const both = e.timeStamp - since < 1500 ? `${before} ${key}` : key;
    before = key;
    since = e.timeStamp;
    for (const wanted of [both, key]) {
      const action = [...layers].reverse().find((keys) => keys[wanted])?.[wanted];
      if (!action) continue;
      e.preventDefault();
      before = '';
      action();
      return;
    }
  });
}
