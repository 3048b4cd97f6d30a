// Package startup lets callers wait until something that runs has started.
package startup
