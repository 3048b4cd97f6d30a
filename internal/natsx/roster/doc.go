// Package roster lists the processes that run subscriptions.
//
// Each process writes a [Process] record to the KV bucket mesh-floors once a minute. The records show which
// subscriptions are running, which have hung handlers or lack database connections, and where processes disagree about
// a subscription. While its handlers run for longer than a second, a process lists each [Run], and writes more often.
package roster
