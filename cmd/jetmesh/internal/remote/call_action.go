package remote

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
	"jetmesh/internal/text/quantity"
)

// maxIDs is the most ids that the API accepts in one batch.
const maxIDs = 10_000

// A resource is a type of record that commands address by id, such as events or jobs.
type resource struct {
	noun     string // singular name for messages, such as "event"; the plural adds an s
	command  string // the parent command, such as "events"
	id       string // the id's placeholder in help: ID, SEQ or NAME
	numbered bool   // whether the ids are numbers
	noShow   bool   // the parent command has ls, but no show
}

var (
	eventResource      = resource{noun: "event", command: "events", id: "ID"}
	commandResource    = resource{noun: "command", command: "commands", id: "ID"}
	deadLetterResource = resource{noun: "dead letter", command: "dead", id: "SEQ", numbered: true}
	jobResource        = resource{noun: "job", command: "jobs", id: "ID"}
)

func (k resource) oneOrMore() cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return settings.NewUsageError(fmt.Errorf("which %s? Give one %s or more, or - for stdin", k.noun, k.id))
		}
		return nil
	}
}

// named reports whether the ids are user-chosen names, which must not be normalized.
func (k resource) named() bool { return k.id != "ID" && !k.numbered }

// maxIDListBytes limits the ids read from stdin. It allows for a piped table that has other columns too.
const maxIDListBytes = 32 << 20

func (k resource) readIDs(stdin io.Reader) ([]string, error) {
	data, err := input.ReadAll(stdin, maxIDListBytes)
	if err != nil {
		return nil, err
	}
	text, err := input.Text(data)
	if err != nil || k.named() {
		return input.Lines(text), err
	}
	return input.IDs(text, strings.ToLower(k.id))
}

// ids returns the validated, deduplicated ids from the arguments, or from stdin if the only argument is "-".
func (k resource) ids(cmd *cobra.Command, args []string) ([]string, error) {
	ids := slices.Clone(args)
	if len(args) == 1 && args[0] == "-" {
		var err error
		if ids, err = k.readIDs(cmd.InOrStdin()); err != nil {
			return nil, settings.NewUsageError(fmt.Errorf("read ids from stdin: %w", err))
		}
		if len(ids) == 0 {
			return nil, settings.NewUsageError(errors.New("there is no id on stdin"))
		}
	} else if !k.named() {
		for i, id := range ids {
			ids[i] = input.ID(id)
		}
	}
	if len(ids) > maxIDs {
		return nil, settings.NewUsageError(fmt.Errorf("%s ids at most in one call", quantity.Number(maxIDs)))
	}
	for _, id := range ids {
		// "." and ".." would change the request's path.
		if id == "" || id == "." || id == ".." {
			return nil, settings.NewUsageError(fmt.Errorf("%q is not an id", id))
		}
		if n, err := strconv.ParseInt(id, 10, 64); k.numbered && (err != nil || n < 1) {
			return nil, settings.NewUsageError(fmt.Errorf("%s is a number, not %q", k.id, settings.Shorten(id)))
		}
	}
	return distinct(ids), nil
}

// distinct removes duplicates.
func distinct(ids []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(ids, func(id string) bool {
		duplicate := seen[id]
		seen[id] = true
		return duplicate
	})
}

// actionFlags holds the flags shared by commands that change records.
type actionFlags struct {
	reason, ifMatch, key                           string
	resetRetries                                   bool
	errorCode, errorMessage                        string
	hasIfMatch, hasReset, hasFailure, singleRecord bool
}

func (a *actionFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&a.reason, "reason", "", "reason, kept with the record and in the audit log")
	flags.StringVar(&a.key, "idempotency-key", "", "a request repeated with this key takes effect once (default: a new key)")
	settings.CommandLineOnly(cmd, "reason", "idempotency-key")
	if a.hasIfMatch {
		flags.StringVar(&a.ifMatch, "if-match", "", "act only if the record still has this etag, as show prints it")
		settings.CommandLineOnly(cmd, "if-match")
	}
	if a.hasReset {
		flags.BoolVar(&a.resetRetries, "reset-attempts", false, "start again with all attempts; otherwise an exhausted record gets one more attempt")
		settings.CommandLineOnly(cmd, "reset-attempts")
	}
	if a.hasFailure {
		flags.StringVar(&a.errorCode, "error-code", "", "error code of the failure")
		flags.StringVar(&a.errorMessage, "error-message", "", "error message of the failure")
		settings.CommandLineOnly(cmd, "error-code", "error-message")
	}
}

// prepare checks the flags for n records, and fills in defaults.
func (a *actionFlags) prepare(n int) error {
	if a.ifMatch != "" {
		if n > 1 {
			return settings.NewUsageError(errors.New("--if-match applies to one record: give one id"))
		}
		if !strings.HasPrefix(a.ifMatch, `"`) && !strings.HasPrefix(a.ifMatch, "W/") && a.ifMatch != "*" {
			a.ifMatch = `"` + a.ifMatch + `"` // the shell has probably removed the ETag's quotes
		}
	}
	if a.key == "" {
		a.key = uuid.NewString()
	}
	a.singleRecord = n == 1
	return nil
}

// idempotencyKey returns the key for one record's request. With several records, each gets its own derived key.
func (a *actionFlags) idempotencyKey(id string) string {
	if a.singleRecord {
		return a.key
	}
	sum := sha256.Sum256([]byte(id))
	return a.key + "/" + hex.EncodeToString(sum[:8])
}

// adviseOtherOutbox adds to the error for an unknown event that another outbox may have it. The overview and the dead
// letters show the ids of all outboxes.
func adviseOtherOutbox(err error) error {
	if e := (*operate.Error)(nil); errors.As(err, &e) && e.Exit == operate.ExitNotFound && e.Advice == "" {
		advised := *e
		advised.Advice = "If another database wrote the event, give that database's admin server as --admin-url."
		return &advised
	}
	return err
}

// forEach calls do for each id in turn. With several ids it prints each failure as it occurs, and returns an error that
// summarizes them.
func (c *adminCall) forEach(noun string, ids []string, key string, do func(id string) error) error {
	var failed []*operate.Error
	for i, id := range ids {
		err := do(id)
		if err == nil {
			continue
		}
		if noun == "event" && len(ids) == 1 {
			err = adviseOtherOutbox(err)
		}
		e := (*operate.Error)(nil)
		if !errors.As(operate.WithTarget(noun+" "+id, err), &e) {
			return err // not an API error: writing the output failed
		}
		if key != "" && (e.Exit == operate.ExitInterrupted || e.Exit == operate.ExitUnreachable) {
			e.Detail += "; the action may have been applied"
			e.Advice = strings.TrimSpace(e.Advice + " The same command with --idempotency-key " + key + " is safe to repeat.")
		}
		if len(ids) == 1 {
			return e
		}
		failed = append(failed, e)
		c.printError(e)
		if e.Exit == operate.ExitInterrupted || e.Exit == operate.ExitUnreachable || e.Exit == operate.ExitDenied {
			// Stop: the user interrupted, or the remaining requests would fail the same way.
			return c.stoppedError(noun, len(ids), i, i+1-len(failed), e)
		}
	}
	switch {
	case len(failed) == 0:
		return nil
	case len(failed) < len(ids):
		return operate.Partial(fmt.Sprintf("%d of %s were done", len(ids)-len(failed), quantity.Grouped(len(ids), noun)))
	}
	exit := failed[0].Exit
	for _, e := range failed {
		if e.Exit != exit {
			exit = operate.ExitFailed
		}
	}
	return operate.Failed(fmt.Sprintf("none of %s was done", quantity.Grouped(len(ids), noun)), exit)
}

// stoppedError returns the error for an action that stopped before it had tried all records.
func (c *adminCall) stoppedError(noun string, all, at, done int, why *operate.Error) error {
	detail := fmt.Sprintf("%d of %s were done, the last %d were not tried", done, quantity.Grouped(all, noun), all-at-1)
	switch {
	case why.Exit == operate.ExitInterrupted:
		return operate.Interrupted(detail)
	case done > 0:
		return operate.Partial(detail)
	}
	return operate.Failed(detail, why.Exit)
}

// printError prints one record's error without ending the command.
func (c *adminCall) printError(e *operate.Error) {
	if c.json {
		PrintProblem(c.errs, e)
		return
	}
	fmt.Fprintf(c.errs, "jetmesh: %v\n", e)
}
