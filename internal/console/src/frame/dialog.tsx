import { signal } from '@preact/signals';
import { type ComponentChildren, Fragment, type JSX, type VNode } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';

import { hold } from '../api/live';
import { noteDialog } from '../history';

const open = signal<VNode | undefined>(undefined);
let shown = 0;

/** Whether something was typed into the open dialog, if that is firm, and whether it asks to discard that. */
const edits = signal<'none' | 'made' | 'asked'>('none');

/** One dialog at a time; the page behind it stands still. */
export function show(dialog: VNode): void {
  // Without a key, it would inherit the fields, the idempotency key and the element of a dialog that it replaces.
  open.value = <Fragment key={++shown}>{dialog}</Fragment>;
  edits.value = 'none';
  noteDialog(dismiss);
}

export function close(): void {
  open.value = undefined;
  noteDialog(undefined);
}

/** What Escape and Back do. */
function dismiss(): void {
  if (edits.peek() === 'none') {
    close();
    return;
  }
  edits.value = 'asked';
  noteDialog(dismiss); // Back has used up the dialog's entry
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
  /** Much may be typed into it: a press beside it does not close it, and Escape and Back ask first. */
  firm?: boolean;
  /** A form if it is given; Enter sends it. */
  onSubmit?: () => void;
}

/** A modal dialog. The browser keeps the focus inside, and gives it back to what opened it. */
export function Dialog({ title, text, class: name, children, foot, firm, onSubmit }: Props): JSX.Element {
  const id = useId();
  return (
    <Modal class={name} labelledBy={id} firm={firm}>
      <form class="dlg" onSubmit={(e) => { e.preventDefault(); onSubmit?.(); }} onInput={() => { if (firm) edits.value = 'made'; }}>
        <div><h2 id={id}>{title}</h2>{text && <p class="dim">{text}</p>}</div>
        {children}
        {edits.value === 'asked' ? <Discard /> : <div class="dlg-foot">{foot}</div>}
      </form>
    </Modal>
  );
}

function Discard(): JSX.Element {
  const keep = useRef<HTMLButtonElement>(null);
  const edited = useRef(document.activeElement);
  useLayoutEffect(() => keep.current?.focus(), []);
  const back = () => {
    edits.value = 'made';
    if (edited.current instanceof HTMLElement) edited.current.focus();
  };
  return (
    <div class="dlg-foot dlg-question">
      <b role="alert">Discard your changes?</b>
      <button class="btn" type="button" ref={keep} onClick={back}>Keep editing</button>
      <button class="btn btn-danger" type="button" onClick={close}>Discard</button>
    </div>
  );
}

/** Browsers let a page refuse only one cancel event in a row, so the key itself is caught too. */
function protectEdits(e: Event): void {
  if (edits.peek() === 'none' || (e instanceof KeyboardEvent && (e.key !== 'Escape' || e.isComposing))) return;
  e.preventDefault();
  dismiss();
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
    <dialog ref={ref} class={name} aria-labelledby={labelledBy} aria-label={label} onKeyDown={protectEdits} onCancel={protectEdits} onClose={() => { if (ref.current) close(); }} onMouseDown={(e) => { if (e.target === ref.current && !firm) close(); }}>
      {children}
    </dialog>
  );
}
