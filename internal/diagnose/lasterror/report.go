package lasterror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
)

// The roles of a [Report] that readers tell apart.
const (
	Relay    = "relay"
	Handlers = "handlers"
	Webhook  = "webhook"
	Notifier = "notifier"
	Writer   = "writer"
	Saga     = "saga"
	Store    = "store" // the store of an embedded NATS, which was lost
)

// A Report says that one role of a process keeps failing. It is stored, so its JSON must stay compatible.
type Report struct {
	Instance      string    `json:"instance"`
	Role          string    `json:"role"`
	Outbox        string    `json:"outbox,omitempty"` // database.schema
	Subscriptions []string  `json:"subscriptions,omitempty"`
	Error         string    `json:"error"`
	Remedy        string    `json:"remedy"`
	Since         time.Time `json:"since"`  // by the process's clock
	SeenAt        time.Time `json:"seenAt"` // by the clock of NATS

	InTable bool `json:"-"` // it was read from Postgres, so only one outbox knows it
	Others  int  `json:"-"` // further processes with the same role and error; see [Fold]
}

func (r *Report) key() string { return r.Instance + " " + r.Role + " " + r.Outbox }

// IsRelayOf reports whether the report is of a relay of the outbox, which is given as database.schema.
func (r *Report) IsRelayOf(outbox string) bool {
	return r.Role == Relay && (r.InTable || r.Outbox == outbox)
}

// Text returns the report as a clause, such as "the relay in process shop-1 keeps failing: …".
func (r *Report) Text() string {
	who := "the role " + r.Role
	switch r.Role {
	case Store:
		return fmt.Sprintf("the embedded NATS of %s has lost its store: %s", r.Outbox, r.Error)
	case Relay:
		who = "the relay of " + r.Outbox
	case Handlers:
		who = "the work on subscribers"
	case Notifier:
		who = "sending notifications"
	case Writer:
		who = "sending events"
	}
	where := "process " + r.Instance
	if r.Others > 0 {
		where += fmt.Sprintf(" and %d more", r.Others)
	}
	return fmt.Sprintf("%s keeps failing in %s: %s", who, where, r.Error)
}

// Fold merges the reports of replicas that fail alike, and sorts the result by age.
func Fold(reports []Report) (folded []Report) {
	reports = slices.SortedFunc(slices.Values(reports), func(a, b Report) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.key(), b.key()))
	})
	seen := map[string]bool{} // a report that has moved to the other server is in both for a while
	for _, r := range reports {
		if seen[r.key()] {
			continue
		}
		seen[r.key()] = true
		alike := func(other Report) bool {
			return other.Role == r.Role && other.Outbox == r.Outbox && other.Error == r.Error && slices.Equal(other.Subscriptions, r.Subscriptions)
		}
		if i := slices.IndexFunc(folded, alike); i >= 0 {
			folded[i].Others++
		} else {
			folded = append(folded, r)
		}
	}
	return folded
}

const (
	reportTTL  = 30 * time.Second
	maxReports = 50 // in NATS, where they share one document
)

// InNATS returns the current reports in the bucket mesh-floors.
func InNATS(ctx context.Context, bucket *kv.Bucket, now time.Time) ([]Report, error) {
	var all document
	_, _, err := bucket.Load(ctx, floors.LastErrors, &all)
	all.dropExpired(now)
	return slices.Collect(maps.Values(all)), err
}

// InTableSQL returns the current reports in Postgres, as a JSON array.
const InTableSQL = `
select coalesce(jsonb_agg(report), '[]') from (select report from {{schema}}.process_error where seen_at > now() - interval '30 s' limit 500) r`

// A document holds the reports in NATS, by key.
type document map[string]Report

func (d document) dropExpired(now time.Time) {
	maps.DeleteFunc(d, func(_ string, r Report) bool { return now.Sub(r.SeenAt) > reportTTL })
}

var errNotConnected = errors.New("no connection to NATS")

// ErrGetsNothing marks the failure of a notification's receiver.
var ErrGetsNothing = errors.New("gets nothing")

// ErrNoRelay is the failure of a service whose events stay in its database.
var ErrNoRelay = errors.New("has never had a relay")

// ErrCommitHangs is the failure of a relay that waits for Postgres without getting an error.
var ErrCommitHangs = errors.New("the database does not commit the relay's lease")

// ErrAwaitsAdoption is the failure of a running relay whose URL has come to lead to a copy of its database.
var ErrAwaitsAdoption = errors.New("its database is now a copy, so it waits for an adoption")

// AdoptionRemedy is the remedy for [ErrAwaitsAdoption].
const AdoptionRemedy = "if the copy replaces the original, as after a blue/green upgrade, run `jetmesh outbox adopt`; otherwise point the URL at the original again"

// Text returns an error in one line. pgx reports each attempt to connect, and the first often fails only for lack of TLS.
func Text(err error) string {
	var lines []string
	for line := range strings.Lines(err.Error()) {
		lines = append(lines, strings.TrimSpace(line))
	}
	if len(lines) > 2 {
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasSuffix(line, "server refused TLS connection") })
	}
	return strings.Join(slices.Compact(lines), " ")
}

func remedyFor(err error) string {
	var state string
	if pg, ok := errors.AsType[interface {
		error
		SQLState() string
	}](err); ok {
		state = pg.SQLState()
	}
	text := strings.ToLower(err.Error())
	switch {
	case errors.Is(err, ErrGetsNothing):
		return "fix the receiver or correct the rule, then try it with `jetmesh rules test`"
	case errors.Is(err, nats.ErrMaxSubscriptionsExceeded):
		return "raise max_subs of the NATS server or account, then restart the process"
	case natsconn.AtConnectionLimit(err):
		return natsconn.ConnectionLimitAdvice
	case natsconn.AtConsumerLimit(err):
		return natsconn.ConsumerLimitAdvice
	case errors.Is(err, ErrNoRelay):
		return "each database needs its own relay: run `jetmesh serve` for it, or set Config.Relay in its service"
	case errors.Is(err, ErrAwaitsAdoption):
		return AdoptionRemedy
	case errors.Is(err, ErrCommitHangs):
		return "bring back the synchronous standby, or end the transaction that has locked table meta"
	case errors.Is(err, errNotConnected) && (strings.Contains(text, "authorization") || strings.Contains(text, "authentication")):
		return "NATS refuses its login: give the process the current password or credentials, and restart it"
	case errors.Is(err, errNotConnected):
		return "see that NATS runs, and that this process can reach its address"
	case errors.Is(err, nats.ErrPermissionViolation):
		return "check that it logs in as the NATS user of its role; if so, give its NATS user the permissions that `jetmesh topology permissions` prints"
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return "run `jetmesh topology apply`"
	case state == "42501" && strings.Contains(text, "row-level security"):
		return "give its database user a policy for all rows of that table, or turn its row-level security off"
	case state == "42501" && strings.Contains(text, " pg_"):
		return "grant its database user the right to that function or view of Postgres"
	case state == "42501":
		return "give its database user the grants that `jetmesh migrate grants` prints"
	case strings.HasPrefix(state, "28"):
		return "Postgres refuses its login: check the user, the password and pg_hba.conf"
	case state == "" && pgxConnectFailure.MatchString(text), strings.HasPrefix(state, "57P"), state == "53300":
		return "see that Postgres runs, has a free connection, and can be reached from this process"
	case state == "25006":
		return "make the database writable, or point the process to the primary"
	}
	return "fix what the error names; if the process still fails after that, restart it"
}

// pgxConnectFailure matches the errors of pgx's Connect and Connect2. This package imports neither pgx nor pgerrcode,
// because mesh must not depend on them.
var pgxConnectFailure = regexp.MustCompile(`failed to connect to|connect( \S+){1,2} \(\w+\): `)
