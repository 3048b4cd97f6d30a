// Package ops has the handlers that list, show and change records: events, commands, dead letters, sagas,
// subscriptions, topics, notification rules and the audit log. Each resource has its own file.
package ops
