// Package bench holds `jetmesh bench` and its flags. The measurement itself is in internal/bench.
package bench
