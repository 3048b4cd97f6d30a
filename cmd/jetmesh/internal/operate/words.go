package operate

import (
	"fmt"
	"io"
	"regexp"
	"strings"
)

// FormerCommands maps the released names of commands to today's. The former ones keep working, but no help shows them.
var FormerCommands = map[string]string{
	"events dispatch":        "events mark-handled",
	"events mark-dispatched": "events mark-handled",
	"commands succeed":       "commands mark-handled",
	"sagas retry":            "sagas replay",
	"subs refill":            "subs resend",
	"webhooks redeliver":     "webhooks resend",
	"webhooks replay":        "webhooks resend",
	"webhooks retry":         "webhooks replay-exhausted",
}

// FormerFlags is like [FormerCommands]. It must name no setting, whose variable and key would change with it.
var FormerFlags = map[string]string{
	"consumer":      "subscriber",
	"consumers":     "subscribers",
	"subscription":  "subscriber",
	"max-retries":   "max-attempts",
	"reset-retries": "reset-attempts",
}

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

// Say prints a line that scripts may read. A terminal gets it through [Reword].
func Say(w io.Writer, format string, args ...any) error {
	_, err := fmt.Fprintln(w, Reword(w, fmt.Sprintf(format, args...)))
	return err
}

// Reword returns text unchanged, unless w is a terminal. There the commands that it suggests get today's names, and a
// count of one gets the singular. Such texts keep their released form in pipes and JSON, and may come from old servers.
func Reword(w io.Writer, text string) string {
	if Width(w) == 0 {
		return text
	}
	return singular(suggestedCommand.ReplaceAllStringFunc(text, renameCommand))
}

var (
	suggestedCommand = regexp.MustCompile("\\bjetmesh [a-z]+ [a-z-]+[^`\n]*")
	countOfOne       = regexp.MustCompile(`(^|[\s(])1 ((?:more |other |published |scheduled |handled |unsettled |waiting |transactional |inbox |failure |dead )?)` +
		`(aggregate|command|endpoint|error|event|flow|handler|job|letter|message|note|operation|outbox|outcome|problem|queue|record|row|saga|stream|transaction|type|warning)e?s\b` +
		`( are\b| were\b| have\b| wait\b| need\b| hold\b)?`)
	singularVerbs = map[string]string{" are": " is", " were": " was", " have": " has", " wait": " waits", " need": " needs", " hold": " holds"}
)

// suggestedStates replace the API's statuses. A text that suggests pending has counted waiting events.
var suggestedStates = map[string]string{"pending": "waiting", "failed": "failing"}

func renameCommand(line string) string {
	words := strings.Split(line, " ")
	if name, renamed := FormerCommands[words[1]+" "+words[2]]; renamed {
		_, words[2], _ = strings.Cut(name, " ")
	}
	for i, word := range words {
		flag, isFlag := strings.CutPrefix(word, "--")
		ownMeaning := words[1] == "dead" && flag == "consumer" // it narrows a subscription there
		if name, renamed := FormerFlags[flag]; isFlag && renamed && !ownMeaning {
			words[i] = "--" + name
		}
		if state, renamed := suggestedStates[word]; renamed && words[i-1] == "--status" {
			words[i] = state
		}
	}
	return strings.Join(words, " ")
}

func singular(text string) string {
	return countOfOne.ReplaceAllStringFunc(text, func(count string) string {
		part := countOfOne.FindStringSubmatch(count)
		return part[1] + "1 " + part[2] + part[3] + singularVerbs[part[4]]
	})
}

// Word returns one of two words: the first for a terminal, and the released one for a pipe.
func Word(w io.Writer, terminal, piped string) string {
	if Width(w) == 0 {
		return piped
	}
	return terminal
}
