// Package flowwatch finds the flows that need an operator, for doctor, the overview, metrics and notifications. Each
// query reads a bounded part of an index, so its cost does not grow with the number of waiting or finished flows.
package flowwatch
