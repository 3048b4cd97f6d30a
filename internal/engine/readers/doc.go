// Package readers stores how each subscription's handlers read their payloads, so that a writer's change can be checked
// against services that do not run.
//
// Each subscription has one [Document] in the KV bucket mesh-floors. It holds a [Version] for each build of the
// handlers, and each shape once, by its hash. A process stores its version once it has bound the durable, and names the
// version's hash in its record in the roster.
//
// A version counts while a process runs it. While no process runs the subscription, the version that started last
// counts, and any that may have run longer. Admin servers delete the others with [Tidy].
package readers
