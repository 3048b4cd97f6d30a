import type { JSX } from 'preact';

import { hostLogin, loggedOut } from './api/client';
import { useLive } from './api/live';
import { Frame } from './frame/frame';
import { Audit } from './pages/audit';
import { CommandPage } from './pages/command';
import { Commands } from './pages/commands';
import { DeadLetterPage } from './pages/dead-letter';
import { DeadLetters } from './pages/dead-letters';
import { Doctor } from './pages/doctor';
import { EventPage } from './pages/event';
import { Events } from './pages/events';
import { Failures } from './pages/failures';
import { Find } from './pages/find';
import { Flows } from './pages/flows/list';
import { Jobs } from './pages/jobs';
import { HostLogin, Login } from './pages/login';
import { MapPage } from './pages/map';
import { Notifications } from './pages/notifications';
import { Overview } from './pages/overview';
import { PublishedList } from './pages/published/list';
import { PublishedPage } from './pages/published/page';
import { Sagas } from './pages/sagas';
import { Scheduled } from './pages/scheduled';
import { Subscriptions } from './pages/subscriptions';
import { Topics } from './pages/topics';
import { Webhooks } from './pages/webhooks';
import { Head } from './parts/head';
import { Sign } from './parts/icon';
import { link, place } from './router';
import { load, me } from './session';

/** Each page by the first segment of its address; the second one is an id. */
const pages: Record<string, (id: string | undefined) => JSX.Element> = {
  '': () => <Overview />,
  failures: () => <Failures />,
  'dead-letters': (id) => (id ? <DeadLetterPage key={id} id={id} /> : <DeadLetters />),
  events: (id) => (id ? <EventPage key={id} id={id} /> : <Events />),
  map: () => <MapPage />,
  topics: (id) => <Topics type={id} />,
  published: (id) => (id ? <PublishedPage key={id} id={id} /> : <PublishedList />),
  scheduled: (id) => <Scheduled id={id} />,
  subscriptions: (id) => <Subscriptions name={id} />,
  commands: (id) => (id ? <CommandPage key={id} id={id} /> : <Commands />),
  sagas: (id) => <Sagas id={id} />,
  flows: (id) => <Flows id={id} />,
  webhooks: (id) => <Webhooks id={id} />,
  jobs: (id) => <Jobs id={id} />,
  audit: () => <Audit />,
  notifications: (id) => <Notifications id={id} />,
  doctor: () => <Doctor />,
  find: () => <Find />,
  outbox: () => <Find />,
};

function NoPage(): JSX.Element {
  return <Head tab="Page not found" title="Page not found" text={<a class="link" href={link()}>Go to the overview</a>} />;
}

/** Asks who one is, until the server says it. */
function Begin(): JSX.Element | null {
  const { error, again } = useLive('me', load, { every: 0 });
  if (!error) return null;
  return (
    <main class="door">
      <div class="state">
        <Sign shape="dead" />
        <h1>The console could not load</h1>
        <p role="status">{error.message} Retrying automatically.</p>
        <button class="btn" type="button" onClick={again}>Retry now</button>
      </div>
    </main>
  );
}

export function App(): JSX.Element {
  if (loggedOut.value) return hostLogin.value ? <HostLogin url={hostLogin.value} /> : <Login />;
  if (!me.value) return <Begin />;
  const page = pages[place.value.path[0] ?? ''];
  return <Frame>{page ? page(place.value.path[1]) : <NoPage />}</Frame>;
}
