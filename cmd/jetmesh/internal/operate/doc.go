// Package operate holds the output and errors that the commands share: errors with exit codes and advice,
// terminal-safe text, tables, colours, progress bars, and the words that a terminal gets in place of the API's.
package operate
