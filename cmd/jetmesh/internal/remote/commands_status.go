package remote

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/quantity"
)

var commandStates = []string{eventstate.Waiting, eventstate.Running, eventstate.Retrying, eventstate.Exhausted, eventstate.Skipped, eventstate.Handled}

// commandStatusOf maps each word of --status to the status of its commands.
var commandStatusOf = map[string]string{
	"pending": "pending", "waiting": "pending", "running": "running", "succeeded": "succeeded", "handled": "succeeded", "skipped": "skipped",
	"failed": "failed", "failing": "failed", "retrying": "failed", "exhausted": "failed",
}

// checkCommandStatus refuses a word of --status that no command has.
func (f *recordFilter) checkCommandStatus(*adminCall) error {
	for _, word := range splitCommas(f.status) {
		if commandStatusOf[word] == "" {
			return settings.NewUsageError(fmt.Errorf("--status must be %s, not %q", joinWithOr(f.states), settings.Shorten(word)))
		}
	}
	return nil
}

// commandStatus returns the one status that the API filters by, or "" if --status has several.
func (f *recordFilter) commandStatus() string {
	var statuses []string
	for _, word := range splitCommas(f.status) {
		statuses = append(statuses, commandStatusOf[word])
	}
	statuses = distinct(statuses)
	if len(statuses) == 1 {
		return statuses[0]
	}
	return ""
}

// keepsCommand returns the part of --status that the API cannot select by, or nil if there is none.
func (f *recordFilter) keepsCommand() func(client.Command) bool {
	words := splitCommas(f.status)
	splitsFailed := func(word string) bool { return word == eventstate.Retrying || word == eventstate.Exhausted }
	if len(words) == 0 || f.commandStatus() != "" && !slices.ContainsFunc(words, splitsFailed) {
		return nil
	}
	return func(c client.Command) bool {
		return slices.ContainsFunc(words, func(word string) bool {
			if splitsFailed(word) {
				return word == stateCell(c.Status, c.NextRetryAt).Terminal
			}
			return commandStatusOf[word] == string(c.Status)
		})
	}
}

// commandPages returns the function that requests a page of commands.
func (f *recordFilter) commandPages(c *adminCall) func(context.Context, paging) (any, error) {
	return func(ctx context.Context, p paging) (any, error) {
		return c.ListCommands(ctx, client.ListCommandsParams{Limit: p.limit, Cursor: p.cursor, Status: client.CommandStatus(f.commandStatus()), Consumer: f.consumer, CommandType: f.recordType,
			AggregateType: f.aggregateType, AggregateId: f.aggregateID, IdempotencyKey: f.key, TraceId: f.traceID, CreatedFrom: f.since.Time, CreatedTo: f.until.Time})
	}
}

// findCommands lists the targets of a bulk action whose --status the API cannot select by. For any other, it returns nil.
func (f *recordFilter) findCommands(c *adminCall) (ids []string, err error) {
	keep := f.keepsCommand()
	if keep == nil {
		return nil, nil
	}
	ids = []string{}
	for p := (paging{limit: maxPageSize}); ; {
		_, page, err := fetchPage[client.Command](c, f.commandPages(c), p)
		if err != nil {
			return nil, err
		}
		if page.Freshness != nil && !page.Freshness.Complete {
			return nil, operate.Unreachable("the list of commands is out of date, so nothing was changed")
		}
		for _, command := range page.Items {
			if keep(command) {
				ids = append(ids, command.Id)
			}
		}
		switch {
		case len(ids) > maxIDs:
			return nil, settings.NewUsageError(fmt.Errorf("--status %s selects more than %s commands: narrow the filter, or give only waiting, failing or skipped", f.status, quantity.Number(maxIDs)))
		case page.NextCursor == "":
			return ids, nil
		case page.NextCursor == p.cursor:
			return nil, operate.Failed("the server's list of commands does not advance", operate.ExitFailed)
		}
		p.cursor = page.NextCursor
	}
}
