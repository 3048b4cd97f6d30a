package remote

import (
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// commandFilter returns the filter for a bulk request, or nil if the request selects by ids or by a preview.
func (f *recordFilter) commandFilter(r *bulkRequest) *client.CommandFilter {
	if !r.byFilter() {
		return nil
	}
	return &client.CommandFilter{Status: client.CommandFilterStatus(f.commandStatus()), Consumer: f.consumer, CommandType: f.recordType, AggregateType: f.aggregateType,
		AggregateId: f.aggregateID, IdempotencyKey: f.key, TraceId: f.traceID, CreatedFrom: f.since.Time, CreatedTo: f.until.Time}
}

// commandBatch builds the body of an operation that takes only a reason.
func (f *recordFilter) commandBatch(r *bulkRequest) client.CommandBatch {
	return client.CommandBatch{Ids: r.ids, Filter: f.commandFilter(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond}
}

func newCommandsReplay(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "replay", flags: actionFlags{hasIfMatch: true, hasReset: true}, do: recordAction((*client.Client).ReplayCommand, (*actionFlags).replayBody)}
	cmd := newBulkReplay(s, commandResource, bulkCommand{single: one, hasFilter: f.isSet, resolve: f.checkCommandStatus, find: f.findCommands, batch: batchAction((*client.Client).PreviewReplayCommands, (*client.Client).ReplayCommands, func(r *bulkRequest) client.CommandReplayBatch {
		return client.CommandReplayBatch{Ids: r.ids, Filter: f.commandFilter(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ResetRetries: r.resetRetries}
	})})
	f.register(cmd, "commandType", replayableStates)
	return cmd
}

func newCommandsSkip(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "skip", short: "Skip commands, unless they are running or handled", flags: actionFlags{hasIfMatch: true}, do: recordAction((*client.Client).SkipCommand, (*actionFlags).plainBody)}
	cmd := newBulkMark(s, commandResource, bulkCommand{verb: verbSkip, single: one, hasFilter: f.isSet, resolve: f.checkCommandStatus, find: f.findCommands, batch: batchAction((*client.Client).PreviewSkipCommands, (*client.Client).SkipCommands, f.commandBatch)})
	f.register(cmd, "commandType", markableStates)
	return cmd
}

func newCommandsFail(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "fail", short: "Mark commands failed; this counts as a failed attempt", flags: actionFlags{hasIfMatch: true, hasFailure: true}, do: recordAction((*client.Client).FailCommand, (*actionFlags).failBody)}
	cmd := newBulkMark(s, commandResource, bulkCommand{verb: verbFail, single: one, hasFilter: f.isSet, resolve: f.checkCommandStatus, find: f.findCommands, batch: batchAction((*client.Client).PreviewFailCommands, (*client.Client).FailCommands, func(r *bulkRequest) client.CommandFailBatch {
		return client.CommandFailBatch{Ids: r.ids, Filter: f.commandFilter(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ErrorCode: r.errorCode, ErrorMessage: r.errorMessage}
	})})
	f.register(cmd, "commandType", markableStates)
	return cmd
}

func newCommandsMarkHandled(s *settings.Settings) *cobra.Command {
	var f recordFilter
	one := action{name: "mark-handled", short: "Mark commands handled without running them, unless they were skipped", flags: actionFlags{hasIfMatch: true}, do: recordAction((*client.Client).SucceedCommand, (*actionFlags).plainBody)}
	cmd := newBulkMark(s, commandResource, bulkCommand{verb: verbSucceed, single: one, hasFilter: f.isSet, resolve: f.checkCommandStatus, find: f.findCommands, batch: batchAction((*client.Client).PreviewSucceedCommands, (*client.Client).SucceedCommands, f.commandBatch)})
	f.register(cmd, "commandType", markableStates)
	return cmd
}
