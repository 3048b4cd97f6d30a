// Package identity tells which outbox a database holds, and whether the database is a copy or was replaced by one.
//
// A database has five identities:
//
//   - Its source id marks its messages, outcomes and failure records. Table meta stores it, so a copy inherits it.
//   - Its former source ids are those that it has adopted. Their outcomes still settle its rows.
//   - Its original source ids belong to the database that it was copied from, until it adopts them.
//   - Its home is its cluster and its oid, which a copy does not inherit. Table meta stores the home that the source ids
//     belong to. With the schema, the home names an inbox, and an outbox that has no source id yet.
//   - Its server's start time tells it from a physical clone, which has the same home. It changes at every restart.
//
// Servers that were made from one image can give different databases the same home. So a check for "the same database"
// compares their source ids too, where it can read both.
//
// The identities put the database into one of three states:
//
//	a copy     meta has another home, in which a relay has run     [IsCopy], [Outbox.Unadopted]
//	replaced   NATS lists a later home for one of its source ids   [Outbox.Lost]
//	live       neither
//
// A copy shares its source id and its events' ids with its original. So a change that one of them makes in the mesh
// would reach the other's events. In package outbox, the steps that make such changes are methods of checkedOperator,
// which an operation gets from the check for a copy or a replaced database. Some operations allow a copy; see the
// table in operations_test.go.
package identity
