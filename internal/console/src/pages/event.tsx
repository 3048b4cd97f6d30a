import type { JSX } from 'preact';

import { events } from './records/kind';
import { RecordPage } from './records/page';

export function EventPage({ id }: { id: string }): JSX.Element {
  return <RecordPage kind={events} id={id} />;
}
