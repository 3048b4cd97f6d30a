// Package cputime reads the CPU time of the processes in a benchmark. It works on Linux only.
package cputime
