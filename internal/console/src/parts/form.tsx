import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext, useEffect, useId, useRef, useState } from 'preact/hooks';

import { Refused } from '../actions/act';
import { Problem } from '../api/client';
import { close, closer, Dialog } from '../frame/dialog';
import { newKey } from '../key';
import { capital, doing } from '../words';

/** Server errors by field. Each field takes its own; what no field has taken stands at the form's end. */
const Errors = createContext<{ of: (name: string) => string | undefined }>({ of: () => undefined });

interface FormProps {
  title: string;
  text?: ComponentChildren;
  button: string;
  /** Sends it; then the dialog closes. The key lets the server do it once, however often a press is repeated. */
  send: (key: string) => Promise<unknown>;
  children: ComponentChildren;
}

/** A dialog with a form. When the server refuses, it stays open, and says what is wrong where it is wrong. */
export function FormDialog({ title, text, button, send, children }: FormProps): JSX.Element {
  const key = useRef(newKey());
  const box = useRef<HTMLDivElement>(null);
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState<Problem>();
  const taken = useRef(new Set<string>());
  const of = (name: string) => {
    taken.current.add(name);
    return problem?.fields.find((f) => f.field === name)?.detail;
  };

  useEffect(() => {
    const wrong = [...(box.current?.querySelectorAll<HTMLElement>('[aria-invalid="true"]') ?? [])];
    for (const control of wrong) control.closest('details')?.setAttribute('open', '');
    wrong[0]?.focus();
  }, [problem]);

  const submit = async () => {
    if (busy) return;
    const done = closer();
    setBusy(true);
    setProblem(undefined);
    try {
      await send(key.current);
      done();
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      if (e.status >= 400 && e.status < 500) key.current = newKey(); // that answer is kept under the old one
      setProblem(e);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog
      title={title} text={text} firm onSubmit={() => void submit()}
      foot={<><button class="btn" type="button" onClick={close}>Cancel</button><button class="btn btn-main" disabled={busy}>{busy ? doing(button) : button}</button></>}
    >
      <Errors.Provider value={{ of }}>
        <div class="stack" ref={box}>{children}</div>
        {problem && <Refused problem={problem} marked={taken.current} />}
      </Errors.Provider>
    </Dialog>
  );
}

/** What a control inside a field needs. */
interface Control { id: string; 'aria-invalid': boolean; 'aria-describedby': string }

interface FieldProps { name: string; label: string; hint?: ComponentChildren }

/** A label, a control, a hint, and what the server said about it. The name is that of the API. */
export function Field({ name, label, hint, children }: FieldProps & { children: (control: Control) => ComponentChildren }): JSX.Element {
  const id = useId();
  const wrong = useContext(Errors).of(name);
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {children({ id, 'aria-invalid': wrong !== undefined, 'aria-describedby': `${id}-hint` })}
      <small id={`${id}-hint`}>{wrong !== undefined && <span class="is-dead" role="alert">{capital(wrong)}. </span>}{hint}</small>
    </div>
  );
}

interface TextProps extends FieldProps {
  value: string;
  change: (value: string) => void;
  placeholder?: string | undefined;
  /** Of a phone. */
  keyboard?: 'url' | 'email' | 'numeric';
  /** Several lines. */
  lines?: number;
  first?: boolean;
  readOnly?: boolean;
}

export function Text({ value, change, placeholder, keyboard, lines, first, readOnly, ...field }: TextProps): JSX.Element {
  return (
    <Field {...field}>{(control) => {
      const common = { ...control, class: 'input', value, placeholder, readOnly, autocomplete: 'off' as const, spellcheck: false, ...(first ? { 'data-first': true } : {}) };
      return lines
        ? <textarea {...common} rows={lines} onInput={(e) => change(e.currentTarget.value)} />
        : <input {...common} type="text" inputMode={keyboard} onInput={(e) => change(e.currentTarget.value)} />;
    }}</Field>
  );
}

export function Pick({ value, change, choices, ...field }: FieldProps & { value: string; change: (value: string) => void; choices: readonly (readonly [value: string, word: string])[] }): JSX.Element {
  return (
    <Field {...field}>{(control) => (
      <select {...control} class="input" value={value} onChange={(e) => change(e.currentTarget.value)}>
        {choices.map(([v, word]) => <option key={v} value={v}>{word}</option>)}
      </select>
    )}</Field>
  );
}

export function Check({ label, hint, value, change }: { label: string; hint?: ComponentChildren; value: boolean; change: (value: boolean) => void }): JSX.Element {
  return (
    <label class="opt">
      <input class="check" type="checkbox" checked={value} onChange={(e) => change(e.currentTarget.checked)} />
      <span>{label}{hint && <small>{hint}</small>}</span>
    </label>
  );
}
