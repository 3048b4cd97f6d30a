// Package markkeeper raises the marks of the databases that a process's transactional handlers use, and warns if one of
// them was restored. It collects the handlers' successes, decides when to compare and raise, and tells the process which
// subscriptions must wait for a repair. Package marks describes the protocol, and carries out each step.
package markkeeper
