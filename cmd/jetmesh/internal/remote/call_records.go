package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/obs/errorgroup"
)

// recordFilter holds the flags that select events or commands.
type recordFilter struct {
	status, consumer, recordType, aggregateType, aggregateID, key, traceID string
	states                                                                 []string // the words of --status that the command's help lists
	since, until                                                           operate.TimeFlag
}

// registerGroup registers the filter flags that also apply to summaries. kind is the API's name of the type:
// "eventType".
func (f *recordFilter) registerGroup(cmd *cobra.Command, kind string) {
	flags := cmd.Flags()
	flags.StringVar(&f.consumer, "subscriber", "", "only this subscriber")
	flags.StringVar(&f.recordType, "type", "", "only this type ("+kind+")")
	flags.StringVar(&f.aggregateType, "aggregate-type", "", "only this aggregate type")
	settings.CommandLineOnly(cmd, "subscriber", "type", "aggregate-type")
}

func (f *recordFilter) register(cmd *cobra.Command, kind string, states []string) {
	f.registerGroup(cmd, kind)
	flags := cmd.Flags()
	f.states = states
	flags.StringVar(&f.status, "status", "", "only these states, comma-separated: "+joinWithOr(states)+"; or a status that a pipe prints")
	flags.StringVar(&f.aggregateID, "aggregate-id", "", "only this aggregate id")
	flags.StringVar(&f.key, "key", "", "only this idempotency key")
	flags.StringVar(&f.traceID, "trace-id", "", "only this trace id")
	flags.Var(&f.since, "since", "written or published at or after: a time like 2026-01-31T08:00:00Z, or how long ago, 90m or 7d")
	flags.Var(&f.until, "until", "written or published before, in the same form")
	settings.CommandLineOnly(cmd, "status", "aggregate-id", "key", "trace-id", "since", "until")
	completeValues(cmd, "status", states...)
}

// isSet reports whether any filter flag was given.
func (f *recordFilter) isSet() bool {
	return cmp.Or(f.status, f.consumer, f.recordType, f.aggregateType, f.aggregateID, f.key, f.traceID) != "" || !f.since.Time.IsZero() || !f.until.Time.IsZero()
}

// An action is an API operation on one record.
type action struct {
	name, short string
	flags       actionFlags
	do          func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error)
	describe    func(t *operate.Table, answer any) string // formats the result for the output of t; if nil, the record's status is printed
	confirm     func(c *adminCall, id string) error       // may be nil
	warn        func(answer any) string                   // returns lines for stderr, or ""; may be nil
}

// describeRecord describes the state of an event or a command.
func (c *adminCall) describeRecord(record any) string {
	switch r := record.(type) {
	case client.EventDetail:
		if r.Status == "pending" && !r.NotBefore.IsZero() {
			return "scheduled for " + operate.Time(r.NotBefore)
		}
		return describeStatus(c.table().Text(eventStateCell(r.State, r.Status)), r.RetryCount, r.MaxRetries, r.NextRetryAt)
	case client.CommandDetail:
		if r.Status == "pending" && !r.NotBefore.IsZero() {
			return "scheduled for " + operate.Time(r.NotBefore)
		}
		return describeStatus(c.table().Text(stateCell(r.Status, r.NextRetryAt)), r.RetryCount, r.MaxRetries, r.NextRetryAt)
	}
	return ""
}

func describeStatus(status string, count, limit int, next time.Time) string {
	if count > 0 {
		status += ", failed " + countOfLimit(count, " of ", limit) + " times"
	}
	if !next.IsZero() {
		status += ", next attempt " + operate.Time(next)
	}
	return status
}

// newAction returns a command that applies an action to each given id.
func newAction(s *settings.Settings, k resource, a action) *cobra.Command {
	cmd := &cobra.Command{Use: a.name + " " + k.id + "...", Short: a.short, Args: k.oneOrMore(),
		Long: a.short + `.

Ids are processed one by one; - reads them from stdin, one per line.`}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := c.ids(k, args)
		if err != nil {
			return err
		}
		return c.runAction(k, ids, a)
	})
	a.flags.register(cmd)
	return cmd
}

func (c *adminCall) runAction(k resource, ids []string, a action) error {
	flags := &a.flags
	if err := flags.prepare(len(ids)); err != nil {
		return err
	}
	return c.forEach(k.noun, ids, flags.key, func(id string) error {
		name := c.displayName(k, id) // look the name up first, because the action may remove the record
		if a.confirm != nil {
			if err := a.confirm(c, id); err != nil {
				return err
			}
		}
		return c.inItsOutbox(k, id, func() error {
			answer, err := operate.Call(c.ctx, func(ctx context.Context) (any, error) { return a.do(ctx, c.Client, id, flags) })
			if err != nil {
				if refused := (*operate.Error)(nil); errors.As(err, &refused) && refused.Exit == operate.ExitConflict {
					err = operate.WithAdvice(k.advice(id), err)
				}
				return err
			}
			if c.json {
				return c.printJSON(answer.Body)
			}
			text := "is " + c.describeRecord(answer.Value)
			if a.describe != nil {
				text = a.describe(c.table(), answer.Value)
			}
			line := fmt.Sprintf("%s %s %s", c.nounOf(k, answer.Value), operate.Printable(name), operate.Printable(text))
			_, err = fmt.Fprintln(c.out, operate.Wrap(line, 2, operate.Width(c.out)))
			if a.warn == nil {
				return err
			}
			for line := range strings.Lines(a.warn(answer.Value)) {
				c.printHint("%s", operate.Printable(strings.TrimSuffix(line, "\n")))
			}
			return err
		})
	})
}

// nounOf names the record that an action has changed.
func (c *adminCall) nounOf(k resource, answer any) string {
	if _, isFlow := answer.(client.FlowDetail); isFlow {
		return flowResource.noun
	}
	if k == subscriptionResource && c.terminal() {
		return "subscriber"
	}
	return k.noun
}

// advice returns the default advice for a conflict error.
func (k resource) advice(id string) string {
	if k.noShow {
		return "jetmesh " + k.command + " ls shows their state."
	}
	return "jetmesh " + k.command + " show " + id + " shows its state."
}

// newShow returns the show command for a resource.
func newShow[T any](s *settings.Settings, k resource, short string, get func(c *client.Client, ctx context.Context, id string) (T, error), show func(*operate.Table, operate.Answer[T])) *cobra.Command {
	cmd := &cobra.Command{Use: "show " + k.id + "...", Short: short, Args: k.oneOrMore()}
	return withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := c.ids(k, args)
		if err != nil {
			return err
		}
		first := true
		return c.forEach(k.noun, ids, "", func(id string) error {
			if !first && !c.json {
				fmt.Fprintln(c.out)
			}
			first = false
			return c.inItsOutbox(k, id, func() error {
				return printOne(c, func(ctx context.Context) (T, error) { return get(c.Client, ctx, id) }, show)
			})
		})
	})
}

// aggregateName joins an aggregate's type and id, such as "Order/O-1".
func aggregateName(kind, id string) string {
	if kind == "" || id == "" {
		return kind + id
	}
	return kind + "/" + id
}

// aggregateCell gives a terminal only the id, which is what trace takes.
func aggregateCell(kind, id string) operate.DualText {
	return operate.DualText{Terminal: id, Piped: aggregateName(kind, id)}
}

// attemptsCell gives a pipe the failed attempts and their limit, such as "2/5". A terminal gets all attempts, and the
// limit only while the record is failing.
func attemptsCell[S ~string](status S, failed, limit int) operate.DualText {
	cell := operate.DualText{Terminal: fmt.Sprint(failed), Piped: countOfLimit(failed, "/", limit)}
	switch status {
	case "failed":
		cell.Terminal = countOfLimit(failed, " of ", limit)
	case "dispatched", "succeeded":
		cell.Terminal = fmt.Sprint(failed + 1)
	}
	return cell
}

// The columns that several lists give a terminal.
var (
	idColumn         = operate.Whole("ID")
	statusColumn     = operate.Cut("STATUS", 20)
	typeColumn       = operate.Cut("TYPE", 16)
	aggregateColumn  = operate.Cut("AGGREGATE", 9)
	subscriberColumn = operate.Cut("CONSUMER", 10)
	outboxColumn     = operate.Cut("OUTBOX", 8).Optional(2)
	ageColumn        = operate.Whole("CREATED").As("AGE")
)

// recordColumns returns the columns of events and commands. In a list of failures, the error matters more than the aggregate.
func recordColumns(onlyFailures bool) []operate.Column {
	aggregate, failure := aggregateColumn, operate.Cut("ERROR", 14)
	if onlyFailures {
		aggregate = aggregate.Optional(1)
	} else {
		failure = failure.Optional(1)
	}
	return []operate.Column{idColumn, statusColumn, typeColumn, aggregate, subscriberColumn, outboxColumn,
		operate.Whole("RETRIES").As("ATTEMPTS").Optional(3), operate.Whole("NEXT RETRY").Optional(4), failure, ageColumn}
}

// openEventColumns are those of a list without failures, where the reason for the wait takes the place of the error.
var openEventColumns = []operate.Column{idColumn, statusColumn, typeColumn, aggregateColumn, subscriberColumn, outboxColumn, operate.Cut("WHY", 14).Optional(1), ageColumn}

// registerTenant adds --tenant to a command that selects events.
func registerTenant(cmd *cobra.Command, tenant *string) {
	cmd.Flags().StringVar(tenant, "tenant", "", "only events whose header tenant has this value")
	settings.CommandLineOnly(cmd, "tenant")
	settings.CheckEmpty(cmd, "tenant")
}

// countOfLimit joins a count and its limit with sep. It omits the limit if replays have pushed the count beyond it.
func countOfLimit(count int, sep string, limit int) string {
	if count > limit {
		return fmt.Sprint(count)
	}
	return fmt.Sprint(count, sep, limit)
}

// errorCell gives a terminal the message without its code, as the console does.
func errorCell(code, message string) operate.DualText {
	return operate.DualText{Terminal: operate.Clip(cmp.Or(errorgroup.Gist(message), code), 200), Piped: errorText(code, message)}
}

// errorText formats an error briefly.
func errorText(code, message string) string {
	message = errorgroup.Gist(message)
	if code == "" || message == "" { // a successful attempt may have a message without a code
		return operate.Clip(code+message, 60)
	}
	return operate.Clip(code+": "+message, 60)
}
