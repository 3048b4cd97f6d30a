// Package bench holds `jetmesh bench`, its flags, and the hidden commands that it runs as child processes. The
// measurements themselves are in internal/lab/bench.
package bench
