package flowops

import (
	"context"
	"sync"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

// An obstacle keeps an open flow from going on. Its zero value means none.
type obstacle struct {
	why    client.WaitReason
	advice string // replaces the advice that follows from the request's state
}

// explainer reads a snapshot only for a request that has an open flow.
func (s *Handlers) explainer(ctx context.Context) func() *snapshot.Explainer {
	return sync.OnceValue(func() *snapshot.Explainer { return new(s.Snapshots.Recent(ctx)).Explainer(ctx, s.Failures) })
}

// obstacleOf looks at the flow's request, which may be nil, and then at the subscriber that runs the flow. Only the
// latter can make a flow overdue.
func obstacleOf(f *flowstate.Flow, overdue bool, sent *store.Row, x func() *snapshot.Explainer) obstacle {
	if f.State != flowstate.Running && f.State != flowstate.Undoing {
		return obstacle{}
	}
	if sent != nil && sent.Status != outbox.StatusDispatched && !overdue {
		return obstacleOfRequest(f, sent, x())
	}
	own := flowstate.Consumer(f.Definition)
	why, stopped := x().Stopped(own)
	switch {
	case !stopped:
		return obstacle{}
	case sent != nil && sent.Status == outbox.StatusDispatched:
		return obstacle{why, remedy(why, own) + " Until then, the flow takes no answers."}
	}
	return obstacle{why: why}
}

func obstacleOfRequest(f *flowstate.Flow, sent *store.Row, x *snapshot.Explainer) obstacle {
	subject := "Its request to " + sent.Consumer
	if f.State == flowstate.Undoing {
		subject = "Its undo at " + sent.Consumer
	}
	state := eventstate.Of(sent.Status, sent.NextRetryAt != nil, false)
	switch state {
	case eventstate.Exhausted:
		return obstacle{why: client.WaitReason{Code: "request_exhausted", Text: subject + " is exhausted."}}
	case eventstate.Skipped:
		return obstacle{why: client.WaitReason{Code: "request_skipped", Text: subject + " was skipped."}}
	}
	if why, found := x.Obstacle(sent); found {
		return obstacle{why, remedy(why, sent.Consumer)}
	}
	return obstacle{}
}

func remedy(why client.WaitReason, consumer string) string {
	if why.Code == snapshot.Paused {
		return "Resume subscriber " + consumer + "."
	}
	return why.Text
}
