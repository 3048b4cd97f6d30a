// Package notify reports failures to people and to programs. Nothing is sent unless an enabled [Rule] names receivers.
//
// Programs (a subject, or a webhook in the format json) get one [Notification] for each failure. All notifiers of a
// mesh read the failures through shared durables, and ack each failure once its notices are stored.
//
// People (mail, chat, pager) get a few [Alert]s for each incident. Every notifier surveys the mesh for problems that
// need an operator, and groups them into incidents. Incidents advance by compare-and-set, so each step happens once:
//
//	began --> worse --> waiting --> over
//
// Notifications and alerts are queued in the bucket mesh-rules as notices, one for each receiver:
//
//	(none) --create--> waiting --claim, with a lease--> sending --> sent     suppresses repeats until it expires
//	                      ^                               |  '----> failed   after a day; suppresses nothing
//	                      '---- failed attempt, backoff --'
//
// The key of a notice is derived from rule, receiver and message, so only one process can create it. If a notifier dies
// while sending, another takes over when the lease expires. A message arrives twice, with the same id, only if its
// sender dies or loses NATS after the receiver has accepted it and before that is recorded.
//
// Attempts are run and retried like those of events and commands. Their state stays
// in the notice, because all notifiers claim the same notices: a second queue would send messages twice.
//
// Each receiver has its own send queue, called a lane, so a dead receiver delays no other. Notifiers only read events,
// and never delay them.
package notify
