// Package disk creates the data folder for benchmark servers on a real disk.
package disk
