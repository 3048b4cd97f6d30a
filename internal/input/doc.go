// Package input reads what people type and save: text files, secrets, YAML, JSON, ids, durations and times.
//
// Each form has one reader. A reader returns what the author meant, or an error with the cause and the remedy; it does not guess.
// Errors never quote a file, which may hold passwords.
package input
