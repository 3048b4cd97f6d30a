import type { IconName } from '../parts/icon';
import type { Cause } from './status';

export interface PageLink {
  path: string;
  word: string;
  icon: IconName;
  /** g, then this. */
  key: string;
  /** The causes that are counted beside its name. */
  kinds: readonly Cause['kind'][];
  /** On a phone it stands behind More. */
  more?: boolean;
}

export const pages: readonly PageLink[] = [
  { path: '', word: 'Overview', icon: 'overview', key: 'o', kinds: [] },
  { path: 'failures', word: 'Failures', icon: 'failures', key: 'f', kinds: ['events'] },
  { path: 'events', word: 'Events', icon: 'events', key: 'e', kinds: [] },
  { path: 'map', word: 'Map', icon: 'mesh', key: 'm', kinds: [], more: true },
  { path: 'topics', word: 'Topics', icon: 'stream', key: 't', kinds: [], more: true },
  { path: 'scheduled', word: 'Scheduled', icon: 'clock', key: 'l', kinds: [], more: true },
  { path: 'subscriptions', word: 'Subscriptions', icon: 'subs', key: 's', kinds: ['subscription'] },
  { path: 'commands', word: 'Commands', icon: 'commands', key: 'c', kinds: ['commands'], more: true },
  { path: 'sagas', word: 'Sagas', icon: 'sagas', key: 'a', kinds: ['saga'], more: true },
  { path: 'webhooks', word: 'Webhooks', icon: 'webhooks', key: 'w', kinds: ['webhook'], more: true },
  { path: 'jobs', word: 'Jobs and audit', icon: 'jobs', key: 'j', kinds: [], more: true },
  { path: 'notifications', word: 'Notifications', icon: 'bell', key: 'n', kinds: [], more: true },
  { path: 'doctor', word: 'Doctor', icon: 'doctor', key: 'd', kinds: [], more: true },
];
