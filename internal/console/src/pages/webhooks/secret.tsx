import type { JSX } from 'preact';

import { copy } from '../../parts/copy';
import { Field } from '../../parts/form';
import { Icon } from '../../parts/icon';

/** As Standard Webhooks want it, which is good for every scheme. */
export function newSecret(): string {
  return 'whsec_' + btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(24))));
}

/** A secret that is shown this once. */
export function SecretField({ value, change }: { value: string; change: (value: string) => void }): JSX.Element {
  return (
    <Field name="secret" label="Secret" hint="Used to sign requests. Copy it now: it will not be shown again.">{(control) => (
      <div class="secret">
        <input {...control} class="input mono" type="text" autocomplete="off" spellcheck={false} value={value} onInput={(e) => change(e.currentTarget.value)} />
        <button class="btn" type="button" onClick={() => void copy(value, 'the secret')}><Icon name="copy" />Copy</button>
      </div>
    )}</Field>
  );
}
