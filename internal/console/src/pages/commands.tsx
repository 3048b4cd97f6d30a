import type { JSX } from 'preact';

import { commands } from './records/kind';
import { RecordList } from './records/list';

export function Commands(): JSX.Element {
  return <RecordList kind={commands} />;
}
