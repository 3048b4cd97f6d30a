package flow

import (
	"context"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/obs/advice"
)

// warnOfDistantDeadline extends the definition's check of BarrierRetention to the deadlines that come from a flow's data.
// It only warns, because such a flow ends well unless it must be undone late.
func warnOfDistantDeadline(ctx context.Context, f *flowstate.Flow) {
	if f.State != flowstate.Running {
		return
	}
	step := f.TooOldToUndo(f.DueAt)
	if step != "" {
		advice.TooOldToUndo.WarnOnce(ctx, f.Definition+" "+f.Step()).Str("definition", f.Definition).Str("step", f.Step()).Str("undo_of", step).Time("deadline", f.DueAt).
			Msg("a flow will get too old to undo: raise BarrierRetention, or put NoReturn before its wait")
	}
}
