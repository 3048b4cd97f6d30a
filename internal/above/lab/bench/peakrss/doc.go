// Package peakrss reads the peak memory of processes. A system reports it either while a process runs or after it has exited.
package peakrss
