// Package input parses user input: text files, secrets, YAML, JSON, ids, numbers, durations and times.
//
// Each format has one reader. A reader accepts the harmless variations that editors and copying introduce. If the input
// is ambiguous, it does not guess, but returns an error with the cause and the remedy. Errors never quote a file, which
// may hold passwords.
package input
