package remote

import (
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
)

var commandMarkable = []string{"failed", "pending", "running"}

// commandFilter returns the filter for a bulk request, or nil if the request selects by ids or by a preview.
func (f *recordFilter) commands(r *bulkRequest) *client.CommandFilter {
	if !r.byFilter() {
		return nil
	}
	return &client.CommandFilter{Status: client.CommandFilterStatus(f.status), Consumer: f.consumer, CommandType: f.kind, AggregateType: f.aggregateType,
		AggregateId: f.aggregateID, IdempotencyKey: f.key, TraceId: f.traceID, CreatedFrom: f.since.Time, CreatedTo: f.until.Time}
}

// commandBatch builds the body of an operation that takes only a reason.
func (f *recordFilter) commandBatch(r *bulkRequest) client.CommandBatch {
	return client.CommandBatch{Ids: r.ids, Filter: f.commands(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond}
}

func newCommandsReplay(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "replay", flags: actFlags{hasIfMatch: true, hasReset: true}, do: onOne((*client.Client).ReplayCommand, (*actFlags).replay)}
	cmd := newReplay(s, ofCommands, many{one: one, filtered: f.given, batch: onMany((*client.Client).PreviewReplayCommands, (*client.Client).ReplayCommands, func(r *bulkRequest) client.CommandReplayBatch {
		return client.CommandReplayBatch{Ids: r.ids, Filter: f.commands(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ResetRetries: r.resetRetries}
	})})
	f.register(cmd, "commandType", replayable)
	return cmd
}

func newCommandsSkip(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "skip", short: "Skip commands, unless they are running or have succeeded", flags: actFlags{hasIfMatch: true}, do: onOne((*client.Client).SkipCommand, (*actFlags).plain)}
	cmd := newMarks(s, ofCommands, many{verb: toSkip, one: one, filtered: f.given, batch: onMany((*client.Client).PreviewSkipCommands, (*client.Client).SkipCommands, f.commandBatch)})
	f.register(cmd, "commandType", commandMarkable)
	return cmd
}

func newCommandsFail(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "fail", short: "Mark commands failed; this counts as a failed attempt", flags: actFlags{hasIfMatch: true, hasFailure: true}, do: onOne((*client.Client).FailCommand, (*actFlags).fail)}
	cmd := newMarks(s, ofCommands, many{verb: toFail, one: one, filtered: f.given, batch: onMany((*client.Client).PreviewFailCommands, (*client.Client).FailCommands, func(r *bulkRequest) client.CommandFailBatch {
		return client.CommandFailBatch{Ids: r.ids, Filter: f.commands(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ErrorCode: r.errorCode, ErrorMessage: r.errorMessage}
	})})
	f.register(cmd, "commandType", commandMarkable)
	return cmd
}

func newCommandsSucceed(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "succeed", short: "Mark commands succeeded, unless they were skipped", flags: actFlags{hasIfMatch: true}, do: onOne((*client.Client).SucceedCommand, (*actFlags).plain)}
	cmd := newMarks(s, ofCommands, many{verb: toSucceed, one: one, filtered: f.given, batch: onMany((*client.Client).PreviewSucceedCommands, (*client.Client).SucceedCommands, f.commandBatch)})
	f.register(cmd, "commandType", commandMarkable)
	return cmd
}
