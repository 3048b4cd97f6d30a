import type { ComponentChildren, JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';

import { Problem } from '../api/client';
import { close, closer, Dialog, show } from '../frame/dialog';
import { refusal } from '../frame/status';
import { say } from '../frame/toast';
import { newKey } from '../key';
import { sentenceOf } from '../pages/audit-words';
import { Merged } from '../parts/draft';
import { Icon, type IconName } from '../parts/icon';
import { Bar } from '../parts/states';
import { Ago } from '../parts/when';
import { caller, maySome, mayFor, ofTeam } from '../session';
import { capital, doing, stateWord } from '../words';

/** What a person is about to do to one record. */
export interface Deed {
  title: string;
  /** What will happen, and how long it can be undone. */
  text?: ComponentChildren;
  button: string;
  /** The button that does nothing, where "Cancel" would be ambiguous. */
  dismiss?: string;
  danger?: boolean;
  /** Whether the dialog asks why. */
  reason?: 'optional' | 'required' | 'none';
  /** What must be typed before the button works. */
  confirm?: string;
  /** More fields; they keep their values in variables of the caller. */
  fields?: ComponentChildren;
  run: (how: { reason: string | undefined; key: string }) => Promise<unknown>;
  /** What the message in the corner says afterwards. */
  done: Parameters<typeof say>[0];
  /** Reads again what has changed, also after a refusal. */
  after?: (refused?: Problem) => void;
}

/** Asks, then does it. The button says what happens; the page changes when the server has answered. */
export function act(deed: Deed): void {
  show(<Act deed={deed} />);
}

function Act({ deed }: { deed: Deed }): JSX.Element {
  const key = useRef(newKey()); // so that a press on a bad line can be repeated
  const [reason, setReason] = useState('');
  const [typed, setTyped] = useState('');
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState<Problem>();
  const asksWhy = deed.reason ?? 'optional';
  const ready = !busy && (!deed.confirm || typed.trim() === deed.confirm) && (asksWhy !== 'required' || reason.trim() !== '');

  const run = async () => {
    if (!ready) return;
    const done = closer();
    setBusy(true);
    setProblem(undefined);
    try {
      await deed.run({ reason: reason.trim() || undefined, key: key.current });
      done();
      say(deed.done);
      deed.after?.();
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      if (e.status >= 400 && e.status < 500) key.current = newKey(); // that answer is kept under the old one
      setProblem(e);
      deed.after?.(e);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog
      title={deed.title} text={deed.text} onSubmit={() => void run()}
      foot={<>
        <button class="btn" type="button" onClick={close}>{deed.dismiss ?? 'Cancel'}</button>
        <button class={`btn ${deed.danger ? 'btn-danger' : 'btn-main'}`} disabled={!ready}>{busy ? doing(deed.button) : deed.button}</button>
      </>}
    >
      {deed.fields}
      {asksWhy !== 'none' && (
        <div class="field">
          <label for="act-why">Reason{asksWhy === 'optional' && <small> (optional)</small>}</label>
          <input class="input" id="act-why" data-first maxLength={1024} value={reason} onInput={(e) => setReason(e.currentTarget.value)} placeholder="Recorded in the audit log" />
        </div>
      )}
      {deed.confirm && (
        <div class="field">
          <label for="act-word">Type <code>{deed.confirm}</code> to confirm</label>
          <input class="input" id="act-word" autocomplete="off" value={typed} onInput={(e) => setTyped(e.currentTarget.value)} />
        </div>
      )}
      {problem && <Refused problem={problem} />}
    </Dialog>
  );
}

/** Why the server did not do it. marked names the fields that show their own errors. */
export function Refused({ problem, marked }: { problem: Problem; marked?: ReadonlySet<string> }): JSX.Element {
  return (
    <div role="alert">
      <Bar kind="is-bad" shape="dead">
        {reasonOf(problem, marked)}
        {problem.currentStatus && ` Current status: ${stateWord(problem.currentStatus)}.`}
        {problem.lastAction && <> Last action, <Ago at={problem.lastAction.at} /> ago: {sentenceOf(problem.lastAction)}.</>}
      </Bar>
    </div>
  );
}

function reasonOf(problem: Problem, marked: ReadonlySet<string> | undefined): string {
  const unmarked = problem.fields.filter((f) => !marked?.has(f.field)).map((f) => `${capital(f.field)} ${f.detail}.`);
  if (problem instanceof Merged) return [problem.message, ...unmarked].join(' ');
  if (problem.status === 412) return 'Nothing was done, because the record has changed.';
  // The message of an invalid request only repeats the first of its fields.
  if (problem.fields.length > 0 && ['invalid_request', 'unknown_field'].includes(problem.code)) return unmarked.join(' ') || 'Fix the highlighted fields.';
  return problem.message.replace(/; the last action on it was .*/s, '.');
}

interface ButtonProps {
  icon?: IconName;
  /** The one that helps now is the full one. */
  main?: boolean;
  danger?: boolean;
  permission: string;
  /** The subscribers that it acts on. Without them, the server limits the action to the caller's. */
  of?: readonly string[] | undefined;
  /** Why it cannot be done now, if so. */
  not?: string | false | undefined;
  onClick: () => void;
  children: ComponentChildren;
}

/** A button that stays visible when it cannot work, and says why. A team does not see the buttons that it may never press. */
export function ActButton({ icon, main, danger, permission, of, not, onClick, children }: ButtonProps): JSX.Element | null {
  const allowed = of ? mayFor(permission, of) : maySome(permission);
  if (!allowed && ofTeam()) return null;
  const why = allowed ? not || refusal() : `${caller()} lacks ${permission}.`;
  return (
    <button
      class={`btn ${main ? 'btn-main' : ''} ${danger ? 'btn-danger' : ''}`} type="button" title={why} aria-disabled={why !== '' || undefined}
      onClick={() => (why ? say({ text: why, bad: true }) : onClick())}
    >
      {icon && <Icon name={icon} />}{children}
    </button>
  );
}
