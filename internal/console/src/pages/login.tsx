import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';

import { loginFailure, Problem, providerLogin } from '../api/client';
import { Icon } from '../parts/icon';
import { root } from '../router';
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

/** The reasons that the server gives for a failed login. */
const failures = new Map([
  ['unavailable', 'The login provider is not responding. Try again, or use a token.'],
  ['expired', 'The login took too long, or began in another browser. Try again.'],
  ['denied', 'The login provider refused the login. Ask an administrator for access.'],
  ['no_group', 'None of your groups has access to this console. Ask an administrator to add you to one.'],
  ['failed', 'The login failed. The admin server’s log has the reason.'],
]);

/** Offers the company's login and a token. It leaves the address as it is: the page behind it opens then. */
export function Login(): JSX.Element {
  const [returned] = useState(() => new URLSearchParams(location.hash.slice(1)).get('login'));
  useEffect(() => {
    document.title = 'Log in · jetmesh';
    if (returned) history.replaceState(history.state, '', location.pathname + location.search);
  }, [returned]);
  useLayoutEffect(() => document.querySelector<HTMLElement>('[autofocus]')?.focus(), []); // a browser honours autofocus only early in a document
  const provider = providerLogin.value;
  const reason = returned ?? loginFailure.value ?? '';
  const failure = failures.get(reason);
  const again = reason === 'no_group'; // the provider would return the same account without asking
  const next = encodeURIComponent(location.pathname.slice(root.length) + location.search);
  return (
    <main class="door">
      <div class="stack">
        <h1 class="brand"><Icon name="mesh" />jetmesh</h1>
        {failure && <p class="is-dead" role="alert">{failure}</p>}
        {provider ? (
          <>
            <button class="btn btn-main" type="button" autoFocus onClick={() => location.assign(`${provider}?next=${next}${again ? '&again' : ''}`)}>
              {again ? 'Log in again' : 'Log in with your company account'}
            </button>
            <details class="other-login"><summary class="dim">Use a token</summary><TokenForm main={false} /></details>
          </>
        ) : <TokenForm main />}
      </div>
    </main>
  );
}

function TokenForm({ main }: { main: boolean }): JSX.Element {
  const [token, setToken] = useState('');
  const [problem, setProblem] = useState<Problem>();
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
    <form class="stack" onSubmit={(e) => { e.preventDefault(); void send(); }}>
      <div class="field">
        <label for="token">Token</label>
        <input
          class="input" id="token" type="password" autocomplete="current-password" autoFocus={main} required aria-invalid={problem !== undefined} aria-describedby="token-help"
          value={token} onInput={(e) => setToken(e.currentTarget.value)}
        />
        <small id="token-help">Stored in a browser cookie until it expires or you log out.</small>
      </div>
      {problem && <p class="is-dead" role="alert">{problem.message}</p>}
      <button class={main ? 'btn btn-main' : 'btn'}>Log in</button>
      <details class="dim"><summary>No token?</summary><p>Ask an administrator to create one:</p><pre class="error-text soft">jetmesh token create --name on-call --permission operator</pre></details>
    </form>
  );
}
