import type { JSX } from 'preact';

import { commands } from './records/kind';
import { RecordPage } from './records/page';

export function CommandPage({ id }: { id: string }): JSX.Element {
  return <RecordPage kind={commands} id={id} />;
}
