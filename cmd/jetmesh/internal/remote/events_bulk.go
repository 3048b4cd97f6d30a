package remote

import (
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
)

var (
	replayable    = []string{"failed", "skipped"} // for both events and commands
	eventMarkable = []string{"failed", "pending", "dispatching"}
)

func newEventsReplay(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "replay", flags: actFlags{hasIfMatch: true, hasReset: true}, do: onOne((*client.Client).ReplayEvent, (*actFlags).replay)}
	cmd := newReplay(s, ofEvents, many{one: one, filtered: f.given, batch: onMany((*client.Client).PreviewReplayEvents, (*client.Client).ReplayEvents, func(r *bulkRequest) client.EventReplayBatch {
		return client.EventReplayBatch{Ids: r.ids, Filter: f.body(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ResetRetries: r.resetRetries}
	})})
	f.register(cmd, replayable)
	return cmd
}

// batch builds the body of an operation that takes only a reason.
func (f *eventFilter) batch(r *bulkRequest) client.EventBatch {
	return client.EventBatch{Ids: r.ids, Filter: f.body(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond}
}

func newEventsSkip(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "skip", short: "Skip events that are not handled yet", flags: actFlags{hasIfMatch: true}, do: onOne((*client.Client).SkipEvent, (*actFlags).plain)}
	cmd := newMarks(s, ofEvents, many{verb: toSkip, one: one, filtered: f.given, batch: onMany((*client.Client).PreviewSkipEvents, (*client.Client).SkipEvents, f.batch)})
	f.register(cmd, eventMarkable)
	return cmd
}

func newEventsFail(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "fail", short: "Mark events failed; this counts as a failed attempt", flags: actFlags{hasIfMatch: true, hasFailure: true}, do: onOne((*client.Client).FailEvent, (*actFlags).fail)}
	cmd := newMarks(s, ofEvents, many{verb: toFail, one: one, filtered: f.given, batch: onMany((*client.Client).PreviewFailEvents, (*client.Client).FailEvents, func(r *bulkRequest) client.EventFailBatch {
		return client.EventFailBatch{Ids: r.ids, Filter: f.body(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ErrorCode: r.errorCode, ErrorMessage: r.errorMessage}
	})})
	f.register(cmd, eventMarkable)
	return cmd
}

// newEventsDispatch returns `events dispatch`, the former name of mark-dispatched, which scripts may still use.
func newEventsDispatch(s *settings.Settings) *cobra.Command {
	cmd := newEventsMarkDispatched(s)
	cmd.Use = strings.Replace(cmd.Use, cmd.Name(), "dispatch", 1)
	cmd.Short = "Former name of mark-dispatched"
	return cmd
}

func newEventsMarkDispatched(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "mark-dispatched", short: "Mark events handled without running their handler", flags: actFlags{hasIfMatch: true}, do: onOne((*client.Client).DispatchEvent, (*actFlags).plain)}
	cmd := newMarks(s, ofEvents, many{verb: toDispatch, one: one, filtered: f.given, batch: onMany((*client.Client).PreviewDispatchEvents, (*client.Client).DispatchEvents, f.batch)})
	f.register(cmd, eventMarkable)
	return cmd
}
