// Package markkeeper raises the marks of the databases that a process's transactional handlers use, and warns if one of
// them was restored. It collects the handlers' successes, and decides when to compare and raise. Package marks describes
// the protocol, and carries out each step.
package markkeeper
