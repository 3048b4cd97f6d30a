// Package binding keeps a subscription's transactional handlers on one database. Without it, two databases that run one
// name would each get some of the events.
//
// # The document
//
// A [Binding] lists the databases that may take a subscription's events. It lies in the bucket mesh-floors, and changes by
// compare-and-set, so only one of two databases that start together is first. Every database that runs the subscription, or
// waits for it, has a copy in table binding. A copy replaces the document if NATS has lost that, or has an outranked one.
//
// # Who is listed
//
//	the first database                                        unless the marks show that only others run the subscription
//	one that ran the subscription before it had a binding     until an operator has chosen
//	a further one of a process that has a listed database     if no listed one has its event types
//	the one that an operator has chosen                       in place of all others
//
// A restore in place and a failover leave a database the same. So does a physical clone, which no fact tells from a failover.
//
// # Logical copies
//
// A dump, or a database made from a template, has its original's ids and another home. It may be a replacement or a rival.
// It takes its original's place once it is adopted, if a process's pool was switched to it, or if no process works on the
// original. But if the original still answers a process when the copy has waited for longer than a deploy takes, the two
// run side by side. Then only an adoption or an operator's choice ends the wait.
package binding
