// Package flowstore keeps flows in Postgres. [Tx] commits the results of package flowstate, with their requests and
// timers. [Store] lists flows and applies operators' actions; it needs no definition.
package flowstore
