// Package notify reports failures to people and to programs. Nothing is sent unless an enabled [Rule] names receivers.
//
// Programs (a subject, a webhook in the format json) get one [Notification] for each failure. All notifiers of a mesh read the
// failures through shared durables, and ack each when its notices are stored.
//
// People (mail, chat, pager) get a few [Alert]s for each incident. Every notifier surveys the mesh for problems that need a
// person, groups them into incidents, and advances those by compare-and-set, so each step happens once:
//
//	began --> worse --> waiting --> over
//
// Both travel as notices in the bucket mesh-rules, one for each receiver:
//
//	(none) --create--> waiting --claim, with a lease--> sending --> sent     suppresses repeats until it expires
//	                      ^                               |  '----> failed   after a day; suppresses nothing
//	                      '---- failed attempt, backoff --'
//
// The key of a notice is derived from rule, receiver and message, so only one process can create it. If a notifier dies while
// it sends, another takes over after the lease. A message arrives twice, with the same id, only if its sender dies or loses
// NATS between the receiver's acceptance and the write that records it.
//
// Attempts are run and retried by [mesh.Try] and [mesh.Record.FailWith], like those of events and commands. Their state stays in the
// notice, where older servers claim it too: a second queue beside it would send messages twice.
//
// Each receiver has its own lane, so a dead receiver delays no other. Notifiers only read events and never delay them.
package notify
