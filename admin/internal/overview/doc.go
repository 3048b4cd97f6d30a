// Package overview has the handlers that sum up the mesh's health: the overview with its causes, rates per minute,
// charts, and the doctor's report. It also records the rates and the charts from each new snapshot.
//
// The causes are the one verdict on an outbox: the metric of conditions and the source outbox.unhealthy follow from them.
// So a new cause that needs a person alerts, unless a table in verdict.go leaves it to another source.
package overview
