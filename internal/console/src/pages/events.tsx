import type { JSX } from 'preact';

import { events } from './records/kind';
import { RecordList } from './records/list';

export function Events(): JSX.Element {
  return <RecordList kind={events} />;
}
