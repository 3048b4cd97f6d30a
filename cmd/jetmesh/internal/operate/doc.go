// Package operate holds the output and errors that the commands share: errors with exit codes and advice,
// terminal-safe text, tables and progress bars.
package operate
