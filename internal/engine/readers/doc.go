// Package readers stores how each subscription's handlers read their payloads, so that a writer's change can be checked
// against services that do not run.
//
// Each subscription has one [Document] in the KV bucket mesh-floors. It holds a [Version] for each build of the
// handlers, and each shape once, by its hash. A process stores its version once it has bound the durable, and names the
// version's hash in its record in the roster.
//
// A version is active while a process runs it, and checks consider only active versions. While no process runs the
// subscription, the version that started last is active, and so is any version that may have stopped after it. Admin
// servers delete the other versions with [Tidy].
package readers
