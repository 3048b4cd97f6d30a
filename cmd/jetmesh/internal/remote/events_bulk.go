package remote

import (
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subview"
)

var (
	replayableStates = []string{"retrying", "exhausted", "skipped"}
	markableStates   = []string{"waiting", "running", "retrying", "exhausted"}
)

func newEventsReplay(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "replay", flags: actionFlags{hasIfMatch: true, hasReset: true}, do: recordAction((*client.Client).ReplayEvent, (*actionFlags).replayBody)}
	cmd := newBulkReplay(s, eventResource, bulkCommand{single: one, hasFilter: f.isSet, resolve: f.resolveAction, batch: batchAction((*client.Client).PreviewReplayEvents, (*client.Client).ReplayEvents, func(r *bulkRequest) client.EventReplayBatch {
		return client.EventReplayBatch{Ids: r.ids, Filter: f.bulkFilter(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ResetRetries: r.resetRetries,
			LeaveOutOvertaken: r.leaveOutOvertaken}
	})})
	f.register(cmd, replayableStates)
	return cmd
}

// resolveAction is resolve for a bulk action. It warns before the action asks, and before the events change.
func (f *eventFilter) resolveAction(c *adminCall) error {
	if err := f.resolve(c); err != nil {
		return err
	}
	q := f.query()
	if f.status == "" { // an action then takes only failing events
		q.Status = client.Statuses{"failed"}
	}
	f.warnOfOtherClock(c, q, disputedPagesOfAction)
	return nil
}

// batch builds the body of an operation that takes only a reason.
func (f *eventFilter) batch(r *bulkRequest) client.EventBatch {
	return client.EventBatch{Ids: r.ids, Filter: f.bulkFilter(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond,
		RequestCopies: r.requestCopies, CopyCursor: r.copyCursor}
}

func newEventsSkip(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "skip", short: "Skip events that are not handled yet", flags: actionFlags{hasIfMatch: true}, do: recordAction((*client.Client).SkipEvent, (*actionFlags).plainBody)}
	var warned bool // once is enough for many ids
	one.warn = func(answer any) string {
		warning := warnOfRunningHandler(answer)
		if warned || answer.(client.EventDetail).PublishedId == "" {
			return warning
		}
		warned = true
		return strings.TrimSpace(warning + " " + subview.NotWithdrawn)
	}
	cmd := newBulkMark(s, eventResource, bulkCommand{verb: verbSkip, single: one, hasFilter: f.isSet, resolve: f.resolveAction, needsCopies: f.selectsWaiting, after: f.hintAtUnskipped,
		batch: batchAction((*client.Client).PreviewSkipEvents, (*client.Client).SkipEvents, f.batch)})
	f.register(cmd, markableStates)
	return cmd
}

func warnOfRunningHandler(answer any) string {
	running := runningText(answer.(client.EventDetail).Running)
	if running == "" {
		return ""
	}
	return "A skip does not stop its handler, which has been running " + running +
		". It keeps its slot, and in an ordered subscriber its aggregate. If it hangs, run jetmesh events cancel ID --skip, or restart that process."
}

func newEventsFail(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "fail", short: "Mark events failed; this counts as a failed attempt", flags: actionFlags{hasIfMatch: true, hasFailure: true}, do: recordAction((*client.Client).FailEvent, (*actionFlags).failBody)}
	cmd := newBulkMark(s, eventResource, bulkCommand{verb: verbFail, single: one, hasFilter: f.isSet, resolve: f.resolveAction, needsCopies: f.selectsWaiting, after: f.hintAtWaiting,
		batch: batchAction((*client.Client).PreviewFailEvents, (*client.Client).FailEvents, func(r *bulkRequest) client.EventFailBatch {
			return client.EventFailBatch{Ids: r.ids, Filter: f.bulkFilter(r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond, ErrorCode: r.errorCode, ErrorMessage: r.errorMessage,
				RequestCopies: r.requestCopies, CopyCursor: r.copyCursor}
		})})
	f.register(cmd, markableStates)
	return cmd
}

func newEventsMarkHandled(s *settings.Settings) *cobra.Command {
	var f eventFilter
	one := action{name: "mark-handled", short: "Mark events handled without running their handler", flags: actionFlags{hasIfMatch: true}, do: recordAction((*client.Client).DispatchEvent, (*actionFlags).plainBody)}
	cmd := newBulkMark(s, eventResource, bulkCommand{verb: verbDispatch, single: one, hasFilter: f.isSet, resolve: f.resolveAction, needsCopies: f.selectsWaiting, after: f.hintAtWaiting,
		batch: batchAction((*client.Client).PreviewDispatchEvents, (*client.Client).DispatchEvents, f.batch)})
	f.register(cmd, markableStates)
	return cmd
}
