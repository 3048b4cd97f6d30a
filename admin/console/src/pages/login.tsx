import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { Problem } from '../api/client';
import { Icon } from '../parts/icon';
import { logIn } from '../session';

/** Leads to the login of the program that hosts the console. Without a URL, a reload lets the host ask. */
export function HostLogin({ url }: { url: string }): JSX.Element {
  useEffect(() => {
    document.title = 'Log in · jetmesh';
  }, []);
  const known = url !== 'none';
  const go = () => (known ? location.assign(url.replace('{next}', encodeURIComponent(location.pathname + location.search))) : location.reload());
  return (
    <main class="door">
      <form class="stack" onSubmit={(e) => { e.preventDefault(); go(); }}>
        <h1 class="brand"><Icon name="mesh" />jetmesh</h1>
        <p>You are not logged in.{!known && ' Log in to this site, then reload the page.'}</p>
        <button class="btn btn-main" autoFocus>{known ? 'Log in' : 'Reload'}</button>
      </form>
    </main>
  );
}

/** Asks for a token, and leaves the address as it is: the page behind it opens then. */
export function Login(): JSX.Element {
  const [token, setToken] = useState('');
  const [problem, setProblem] = useState<Problem>();
  useEffect(() => {
    document.title = 'Log in · jetmesh';
  }, []);
  const send = async () => {
    setProblem(undefined);
    try {
      await logIn(token);
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      setProblem(e);
    }
  };
  return (
    <main class="door">
      <form class="stack" onSubmit={(e) => { e.preventDefault(); void send(); }}>
        <h1 class="brand"><Icon name="mesh" />jetmesh</h1>
        <div class="field">
          <label for="token">Token</label>
          <input
            class="input" id="token" type="password" autocomplete="current-password" autoFocus required aria-invalid={problem !== undefined} aria-describedby="token-help"
            value={token} onInput={(e) => setToken(e.currentTarget.value)}
          />
          <small id="token-help">Stored in a browser cookie until it expires or you log out.</small>
        </div>
        {problem && <p class="is-dead" role="alert">{problem.message}</p>}
        <button class="btn btn-main">Log in</button>
        <details class="dim"><summary>No token?</summary><p>Ask an administrator to create one:</p><pre class="error-text soft">jetmesh token create --name on-call --permission outbox:event:view --permission outbox:event:replay</pre></details>
      </form>
    </main>
  );
}
