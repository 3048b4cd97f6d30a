import type { IconName } from '../parts/icon';
import type { Cause } from './status';

export interface PageLink {
  path: string;
  word: string;
  icon: IconName;
  /** g, then this. */
  key: string;
  /** The heading above it in the menu. */
  group: '' | 'Messages' | 'Services' | 'Operations';
  /** The causes that are counted beside its name. */
  kinds: readonly Cause['kind'][];
  /** On a phone it stands behind More. */
  more?: boolean;
}

export const pages: readonly PageLink[] = [
  { path: '', word: 'Overview', icon: 'overview', key: 'o', group: '', kinds: [] },
  { path: 'failures', word: 'Failures', icon: 'failures', key: 'f', group: '', kinds: ['events'] },
  { path: 'events', word: 'Events', icon: 'events', key: 'e', group: 'Messages', kinds: [] },
  { path: 'topics', word: 'Topics', icon: 'stream', key: 't', group: 'Messages', kinds: [], more: true },
  { path: 'scheduled', word: 'Scheduled', icon: 'clock', key: 'l', group: 'Messages', kinds: [], more: true },
  { path: 'commands', word: 'Commands', icon: 'commands', key: 'c', group: 'Messages', kinds: ['commands'], more: true },
  { path: 'subscriptions', word: 'Subscribers', icon: 'subs', key: 's', group: 'Services', kinds: ['subscription'] },
  { path: 'map', word: 'Map', icon: 'mesh', key: 'm', group: 'Services', kinds: [], more: true },
  { path: 'sagas', word: 'Sagas', icon: 'sagas', key: 'a', group: 'Services', kinds: ['saga'], more: true },
  { path: 'webhooks', word: 'Webhooks', icon: 'webhooks', key: 'w', group: 'Services', kinds: ['webhook'], more: true },
  { path: 'jobs', word: 'Jobs and audit', icon: 'jobs', key: 'j', group: 'Operations', kinds: [], more: true },
  { path: 'notifications', word: 'Notifications', icon: 'bell', key: 'n', group: 'Operations', kinds: [], more: true },
  { path: 'doctor', word: 'Doctor', icon: 'doctor', key: 'd', group: 'Operations', kinds: [], more: true },
  { path: 'docs', word: 'Manual', icon: 'book', key: 'h', group: 'Operations', kinds: [], more: true },
];
