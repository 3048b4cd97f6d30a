// Package overview has the handlers that sum up the mesh's health: the overview with its causes, rates per minute,
// charts, and the doctor's report. It also records the rates and the charts from each new snapshot.
package overview
