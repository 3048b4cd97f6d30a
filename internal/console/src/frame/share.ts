import { copy } from '../parts/copy';
import { fixedTime } from '../parts/filters';
import { zone } from '../time';

/** Copies this address with the zone of its times, and with times in place of "last hour". */
export function share(): void {
  const url = new URL(location.href);
  for (const [name, value] of [...url.searchParams]) if (/(From|To)$/.test(name)) url.searchParams.set(name, fixedTime(value));
  if (zone.value === 'local') url.searchParams.set('tz', 'local');
  void copy(url.href, 'the link to this view');
}
