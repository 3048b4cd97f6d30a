// Package across answers requests with outbox=*. It runs the request in every outbox of the mesh, side by side, and
// merges the answers. Each outbox checks the caller and hides fields for itself.
//
// A merged answer lists every outbox under asked, with the reason for each that did not answer. A request fails only
// if no outbox answered, or if nothing was found and an outbox that did not answer may have the record.
package across
