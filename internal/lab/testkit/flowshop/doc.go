// Package flowshop runs a flow that finishes, waits or dies on demand, for the tests of operators' tools.
package flowshop
