// Package retry paces loops within one process: backoff after errors, periodic work, and sleeping until a context ends.
// Events and commands do not use it, because their retry times are stored with them: see mesh.Backoff.
package retry
