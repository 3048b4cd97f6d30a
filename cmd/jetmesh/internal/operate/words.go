package operate

import (
	"io"
)

// terminalTitles maps the names of columns and fields in a pipe to those on a terminal.
var terminalTitles = map[string]string{
	"consumer":        "subscriber",
	"consumers":       "subscribers",
	"subscription":    "subscriber",
	"at subscription": "at subscriber",
	"retries":         "failed attempts",
	"retryable":       "retrying",
	"settled":         "ended",
	"died":            "exhausted",
	"pending":         "not handled yet",
	"owner of":        "handler of",
	"blocked":         "waiting for retry",
	"held":            "waiting for operator",
}

// Word returns one of two words: the first for a terminal, and the second for a pipe, which scripts read.
func Word(w io.Writer, terminal, piped string) string {
	if Width(w) == 0 {
		return piped
	}
	return terminal
}
