package mesh

// Defaults names the release whose defaults a program wants, as the go line of a go.mod does. A release's defaults never
// change, and a setting that is not zero wins over them. The zero value keeps the defaults that each setting documents.
//
// With Release "0.7":
//   - Events, commands and a saga's undos are retried for 23 hours, unless their attempts are set.
//   - A handler's Timeout is 30 s.
//   - Transactional handlers without a Concurrency share three quarters of their pool.
//   - A saga executor with a Pool is durable.
//   - A command executor submits the commands that wait in outboxes. A command waits 10 min for its handler's deploy,
//     and resumes a minute after a crash.
//   - The log goes to slog.Default().
//
// Release "0.8" has all of that, and two more for a database that goes back in time:
//   - After a proven loss, its ordered subscribers and flows wait for jetmesh recover.
//   - A new event is exhausted, not dropped, if a lost event has had its idempotency key.
//
// A command executor has the defaults of its mesh. Give the same value to saga.Config and outboxtest.Config.
type Defaults struct {
	// Release is "0.8", "0.7", or empty.
	Release string
	// Tenant names the header that holds the tenant, such as "tenant"; optional. It is the default of
	// [Subscription].FairBy and of a saga's ContextHeaders. It requires Release.
	Tenant string
}
