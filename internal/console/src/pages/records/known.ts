import { useLive } from '../../api/live';
import type { Kind, Page, Row } from './kind';

/** Values that lately occurred, by the names of their filters: to choose from while one types. */
export function useKnown(kind: Kind): Record<string, readonly string[]> {
  const live = useLive<Page>(`known ${kind.path}`, (signal) => kind.list({ limit: 200 }, signal), { every: 0 });
  const values = (of: (r: Row) => string | undefined) => [...new Set(live.value?.items.flatMap((r) => of(r) ?? []))].sort();
  return {
    consumer: values((r) => r.consumer), [kind.typeField]: values((r) => r.type), aggregateType: values((r) => r.aggregateType), errorCode: values((r) => r.errorCode),
  };
}
