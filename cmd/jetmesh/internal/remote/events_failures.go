package remote

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/eventstate"
)

// eventFilter holds the flags that select events.
type eventFilter struct {
	recordFilter
	errorFilter
	aggregateTypes repeatedFlag // not split at commas, which a type may have
	codes          []string
	exhausted      bool
	exhaustedFlag  *pflag.Flag // not the command: cobra keeps a flag with a completion for ever, and all that its value reaches
	postponed      bool
	postponedFlag  *pflag.Flag
	tenant         string
	byStatus       statusFilter // set by resolve
	byCopyTime     bool         // --since and --until compare with the time of a subscriber's copy
	failedSince    operate.TimeFlag
}

func (f *eventFilter) register(cmd *cobra.Command, states []string) {
	f.recordFilter.register(cmd, "eventType", states)
	registerTenant(cmd, &f.tenant)
	flags := cmd.Flags()
	for _, name := range []string{"status", "subscriber", "type"} {
		new(repeatedFlag).wrap(flags.Lookup(name))
	}
	f.aggregateTypes.wrap(flags.Lookup("aggregate-type"))
	code := "error-code"
	if flags.Lookup(code) != nil { // `events fail` uses --error-code for the failure that it records
		code = "last-error-code"
	}
	flags.StringArrayVar(&f.codes, code, nil, "failures with this code; may be repeated")
	f.errorFilter.register(cmd)
	flags.BoolVar(&f.exhausted, "exhausted", false, "only exhausted events; with =false, only retrying ones")
	f.exhaustedFlag = flags.Lookup("exhausted")
	flags.BoolVar(&f.postponed, "postponed", false, "only events that their handler has postponed; with =false, only those that have failed")
	f.postponedFlag = flags.Lookup("postponed")
	flags.Var(&f.failedSince, "failed-since", "only events that last failed at or after this time (failedFrom); same format as --since")
	settings.CommandLineOnly(cmd, code, "exhausted", "postponed", "failed-since")
}

// isSet reports whether any filter flag was given.
func (f *eventFilter) isSet() bool {
	return f.recordFilter.isSet() || f.errorFilter.isSet() || f.tenant != "" || len(f.codes) > 0 || f.isExhausted() != nil || f.isPostponed() != nil ||
		!f.failedSince.Time.IsZero()
}

func (f *eventFilter) isExhausted() *bool {
	if f.byStatus.exhausted != nil || !f.exhaustedFlag.Changed {
		return f.byStatus.exhausted
	}
	return &f.exhausted
}

func (f *eventFilter) isPostponed() *bool {
	if f.status == eventstate.Postponed {
		return new(true)
	}
	if !f.postponedFlag.Changed {
		return nil
	}
	return &f.postponed
}

// bulkFilter returns the filter for a bulk request, or nil if the request selects by ids or by a preview.
func (f *eventFilter) bulkFilter(r *bulkRequest) *client.EventFilter {
	if !r.byFilter() {
		return nil
	}
	t := f.period()
	return &client.EventFilter{Status: f.byStatus.statuses, State: f.byStatus.states, Tenant: f.tenant,
		Consumer: splitCommas(f.consumer), EventType: splitCommas(f.recordType), AggregateType: f.aggregateTypes.all,
		AggregateId: f.aggregateID, IdempotencyKey: f.key, TraceId: f.traceID,
		CreatedFrom: t.createdFrom, CreatedTo: t.createdTo, WrittenFrom: t.writtenFrom, WrittenTo: t.writtenTo,
		ErrorCode: f.codes, Fingerprint: f.groups, Variant: f.variants, ErrorText: string(f.text), Exhausted: f.isExhausted(), Planned: f.isPostponed(),
		FailedFrom: f.failedSince.Time}
}

// query returns the filter as parameters of a list request.
func (f *eventFilter) query() client.ListEventsParams {
	t := f.period()
	return client.ListEventsParams{Status: convertAll[client.EventStatus](f.byStatus.statuses), State: convertAll[client.EventState](f.byStatus.states), Tenant: f.tenant,
		Consumer: splitCommas(f.consumer), EventType: splitCommas(f.recordType), AggregateType: f.aggregateTypes.all,
		AggregateId: f.aggregateID, IdempotencyKey: f.key, TraceId: f.traceID,
		CreatedFrom: t.createdFrom, CreatedTo: t.createdTo, WrittenFrom: t.writtenFrom, WrittenTo: t.writtenTo,
		ErrorCode: f.codes, Fingerprint: f.groups, Variant: f.variants, ErrorText: string(f.text), Exhausted: f.isExhausted(), Planned: f.isPostponed(),
		FailedFrom: f.failedSince.Time}
}

// optionalList returns a list that holds value, or nil if value is empty.
func optionalList(value string) []string {
	if value == "" {
		return nil
	}
	return []string{value}
}

// splitCommas splits a comma-separated flag value. It returns nil for an empty one.
func splitCommas(flag string) []string {
	if flag == "" {
		return nil
	}
	return strings.Split(flag, ",")
}

func convertAll[T ~string](words []string) (values []T) {
	for _, word := range words {
		values = append(values, T(word))
	}
	return values
}

// showFailureGroups prints failures grouped by cause.
func (c *adminCall) showFailureGroups(f *recordFilter, text searchText) error {
	var list client.FailureGroupList
	err := printOne(c, func(ctx context.Context) (client.FailureGroupList, error) {
		return c.ListFailureGroups(ctx, client.ListFailureGroupsParams{Consumer: f.consumer, EventType: f.recordType, AggregateType: f.aggregateType, ErrorText: string(text)})
	}, func(t *operate.Table, a operate.Answer[client.FailureGroupList]) {
		list = a.Value
		if operate.Width(c.out) > 0 {
			showVariants(t, skippedLast(list.Groups))
			return
		}
		t.Header("CONSUMER", "TYPE", "STATUS", "TOTAL", "ERROR", "RETRYABLE", "EXHAUSTED", "POSTPONED", "SINCE", "LAST", "NEXT RETRY", "GROUP", "SUBSCRIPTION", "VARIANTS", "SAMPLE ERROR")
		for _, g := range list.Groups {
			t.Row(g.Consumer, g.EventType, g.Status, g.Total, errorCell(g.ErrorCode, g.Error), g.Retryable, g.Exhausted, g.Postponed, g.FirstSeenAt, g.LastSeenAt, g.NextRetryAt, g.Fingerprint, g.Subscription,
				variantCounts(&g), operate.Clip(g.SampleError, 200))
		}
	})
	c.warnIfStale(err, list.Freshness)
	if err == nil && !c.json && slices.ContainsFunc(list.Groups, func(g client.FailureGroup) bool { return g.VariantCount > 1 }) {
		c.printHint("Some groups mix errors with different codes. --group with --variant selects one of them.")
	}
	if err == nil && !c.json && c.terminal() {
		c.hintAtOrigins(list.Groups)
	}
	if err == nil && list.More {
		c.printHint("There are more groups: filter by --subscriber or --type.")
	}
	return err
}

// skippedLast moves skipped events to the end: they need nobody, however many they are.
func skippedLast(groups []client.FailureGroup) []client.FailureGroup {
	var open, skipped []client.FailureGroup
	for _, g := range groups {
		if g.Status == "skipped" {
			skipped = append(skipped, g)
		} else {
			open = append(open, g)
		}
	}
	return append(open, skipped...)
}
