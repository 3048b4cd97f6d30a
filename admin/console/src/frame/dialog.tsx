import { signal } from '@preact/signals';
import { type ComponentChildren, Fragment, type JSX, type VNode } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';

import { hold } from '../api/live';
import { noteDialog } from '../history';

const open = signal<VNode | undefined>(undefined);
let shown = 0;

/** One dialog at a time; the page behind it stands still. */
export function show(dialog: VNode): void {
  // Without a key, it would inherit the fields, the idempotency key and the element of a dialog that it replaces.
  open.value = <Fragment key={++shown}>{dialog}</Fragment>;
  noteDialog(close);
}

export function close(): void {
  open.value = undefined;
  noteDialog(undefined);
}

/** Closes the dialog that is open now, whenever it is called: by then another one may have taken its place. */
export function closer(): () => void {
  const mine = open.peek();
  return () => {
    if (open.peek() === mine) close();
  };
}

export function isOpen(): boolean {
  return open.value !== undefined;
}

export function Dialogs(): JSX.Element | null {
  return open.value ?? null;
}

interface Props {
  title: ComponentChildren;
  /** Below the title: what will happen. */
  text?: ComponentChildren;
  class?: string;
  children?: ComponentChildren;
  foot?: ComponentChildren;
  /** A press beside it does not close it: much may have been typed. */
  firm?: boolean;
  /** A form if it is given; Enter sends it. */
  onSubmit?: () => void;
}

/** A modal dialog. The browser keeps the focus inside, and gives it back to what opened it. */
export function Dialog({ title, text, class: name, children, foot, firm, onSubmit }: Props): JSX.Element {
  const id = useId();
  return (
    <Modal class={name} labelledBy={id} firm={firm}>
      <form class="dlg" onSubmit={(e) => { e.preventDefault(); onSubmit?.(); }}>
        <div><h2 id={id}>{title}</h2>{text && <p class="dim">{text}</p>}</div>
        {children}
        <div class="dlg-foot">{foot}</div>
      </form>
    </Modal>
  );
}

export function Modal({ class: name, labelledBy, label, firm, children }: { class?: string | undefined; labelledBy?: string; label?: string; firm?: boolean | undefined; children: ComponentChildren }): JSX.Element {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => { // at once: the next key may come before the next picture
    const dialog = ref.current;
    const opener = document.activeElement;
    const release = hold();
    dialog?.showModal();
    dialog?.querySelector<HTMLElement>('[data-first]')?.focus();
    return () => {
      release();
      dialog?.close();
      if (opener instanceof HTMLElement && opener.isConnected) opener.focus();
      else document.getElementById('main')?.focus();
    };
  }, []);
  // The browser tells of the end later: by then another dialog may have taken its place.
  return (
    <dialog ref={ref} class={name} aria-labelledby={labelledBy} aria-label={label} onClose={() => { if (ref.current) close(); }} onMouseDown={(e) => { if (e.target === ref.current && !firm) close(); }}>
      {children}
    </dialog>
  );
}
