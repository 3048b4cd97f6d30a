import { api, ask } from '../api/client';
import { link } from '../router';
import { act, type Deed } from './act';

interface Target {
  id: string;
  /** "payment.refund of payment P-55201". */
  name: string;
  etag?: string | undefined;
  after?: Deed['after'];
}

const base = '/api/v1/admin/outbox/compensation-commands/{id}';

const deeds = {
  replay: { title: (name: string) => `Replay ${name}?`, text: 'The command is sent to its handler again, and its attempts are reset.', button: 'Replay', did: 'Replayed' },
  skip: { title: (name: string) => `Skip ${name}?`, text: 'The command will not run. You can replay it until its retention period ends.', button: 'Skip', did: 'Skipped', danger: true },
  running: { title: (name: string) => `Take over ${name}?`, text: 'No handler runs the command while you work on it. When you are done, mark it as handled or failed.', button: 'Take over', did: 'Took over' },
  succeed: { title: (name: string) => `Mark ${name} as handled?`, text: 'The command is recorded as handled and will not run again.', button: 'Mark as handled', did: 'Marked as handled:', danger: true },
  fail: { title: (name: string) => `Mark ${name} as failed?`, text: 'This counts as a failed attempt. If any attempts are left, a retry follows.', button: 'Mark as failed', did: 'Marked as failed:', danger: true },
} as const;

/** Decides about one command, after it has asked. */
export function decideCommand(what: keyof typeof deeds, { id, name, etag, after }: Target): void {
  const deed = deeds[what];
  const danger = 'danger' in deed;
  act({
    title: deed.title(name), text: deed.text, button: deed.button, danger, reason: danger ? 'required' : 'optional',
    run: ({ reason, key }) => ask(api.POST(`${base}/${what}`, {
      params: { path: { id }, header: { 'Idempotency-Key': key, ...(etag ? { 'If-Match': etag } : {}) } },
      body: { ...(what === 'replay' ? { resetRetries: true } : {}), ...(reason ? { reason } : {}) },
    })),
    done: {
      text: `${deed.did} ${name}`,
      then: what === 'skip' ? { word: 'Undo: replay', go: () => decideCommand('replay', { id, name, after }) } : { word: 'View', go: link('commands', id) },
    },
    after,
  });
}
