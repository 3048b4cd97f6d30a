// Package operator has what operators do with an outbox. The admin API and the jetmesh command are built on it, and the
// relay takes its own decisions through it. Package outbox offers a part of it to programs.
//
//   - A [Schema] searches and counts events, and measures the backlog.
//   - An [Operator] replays, skips, replaces, refills and moves events, and adopts a copy of the database.
//
// Its folders do the same for topics, published events, backups and restores.
package operator
