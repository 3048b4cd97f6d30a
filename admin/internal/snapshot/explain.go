package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The codes of a client.WaitReason.
const (
	noRelay        = "no_relay"
	noSubscription = "no_subscription"
	noProcess      = "no_process"
	Paused         = "paused"
	earlierEvent   = "earlier_event"
	queued         = "queued"
	unknown        = "unknown"
)

// An Explainer tells the states of events for one request, and why they wait. It sends no query.
type Explainer struct {
	snap   *Snapshot
	actor  access.Actor
	facts  func() *subhealth.Facts
	runs   map[string]roster.Run // by event id: its owner's longest run
	owners map[string]*owner     // by consumer, as far as they were needed; nil for a consumer that has none
}

// An owner is a subscription, with what may keep its events waiting.
type owner struct {
	*meshtype.SubscriptionState
	visible bool // the caller may view this subscription
	health  subhealth.Health
	service string
	limit   string
	heads   map[[2]string]string // by aggregate type and id: the event that is retrying or running ahead of the others
}

// Explainer returns an explainer for the caller in ctx.
func (s *Snapshot) Explainer(ctx context.Context, failures *view.View) *Explainer {
	x := &Explainer{snap: s, actor: access.ActorOf(ctx), runs: map[string]roster.Run{}, owners: map[string]*owner{}}
	x.facts = sync.OnceValue(func() *subhealth.Facts { return s.HealthFacts(ctx, s.Tally(failures)) })
	for _, run := range slices.Backward(s.Runs) {
		x.runs[run.EventID] = run
	}
	return x
}

// Explain returns the state of an unsettled row, the handler that runs on it, and why it waits. A published event that
// has no copy yet is a pending row without an id.
func (x *Explainer) Explain(r *store.Row, wait eventstate.StoredWait) (state client.EventState, running client.RunningHandler, why client.WaitReason) {
	run, isRunning := x.runs[r.ID]
	if isRunning {
		running = subview.HandlerOf(run)
	}
	state = client.EventState(eventstate.Of(r.Status, r.NextRetryAt != nil, isRunning))
	if state == client.EventRetrying && wait.Kind.IsPlanned() {
		return state, running, postponement(r, wait)
	}
	if state != client.EventWaiting || x.snap.At.IsZero() {
		return state, running, why
	}
	o := x.ownerOf(r.Consumer)
	return state, running, o.named(x.reason(r, o))
}

// Obstacle returns why an unsettled row cannot run. A queue, a backoff or a postponement is no obstacle.
func (x *Explainer) Obstacle(r *store.Row) (why client.WaitReason, found bool) {
	_, _, why = x.Explain(r, eventstate.StoredWait{})
	if r.Held || why.Code == noRelay || why.Code == noSubscription {
		return why, true
	}
	return x.Stopped(r.Consumer)
}

// Stopped returns why a consumer's owner takes no events at all.
func (x *Explainer) Stopped(consumer string) (why client.WaitReason, stopped bool) {
	o := x.ownerOf(consumer)
	if o == nil || !x.snap.IsCurrent(NATSServer) {
		return why, false
	}
	why, stopped = x.stop(consumer, o)
	return o.named(why), stopped
}

// named adds the subscription to a reason, if there is one that the caller may view.
func (o *owner) named(why client.WaitReason) client.WaitReason {
	if o != nil && o.visible {
		why.Subscription = o.Name
		why.Service = o.service
	}
	return why
}

// postponement leaves out the handler's reason. That is the event's error, which not every caller may read.
func postponement(r *store.Row, wait eventstate.StoredWait) client.WaitReason {
	why := client.WaitReason{Code: eventstate.Postponed, Since: wait.Since.UTC(), Until: r.NextRetryAt.UTC(), Text: "Its handler has asked to run it later. This is no failure."}
	if wait.Kind == eventstate.WaitCancelled {
		why.Text = "An operator has cancelled its run, so it runs again. This is no failure."
	}
	return why
}

// reason names the first obstacle on the event's way.
func (x *Explainer) reason(r *store.Row, o *owner) client.WaitReason {
	relayMissing := x.snap.Relay.Source != "" && x.snap.Relay.LeaseHolder == ""
	switch {
	case r.Held:
		return behind(r.HeldBy)
	case !x.snap.IsCurrent(NATSServer):
		return client.WaitReason{Code: unknown, Text: "NATS does not answer. The event is safe in Postgres."}
	case relayMissing && r.Status == outbox.StatusPending:
		return client.WaitReason{Code: noRelay, Text: "No relay is active to send it."}
	case o == nil && x.snap.needsNoOwner(r):
		return client.WaitReason{Code: queued, Text: "Only taps or webhook endpoints listen to " + r.Consumer + ", so the relay is about to settle it."}
	case o == nil:
		return client.WaitReason{Code: noSubscription, Text: "No service has subscribed as " + r.Consumer + " yet."}
	}
	if why, stopped := x.stop(r.Consumer, o); stopped {
		return why
	}
	switch head := o.heads[[2]string{r.AggregateType, r.AggregateID}]; {
	case head != "" && head != r.ID:
		why := behind(head)
		if slices.ContainsFunc(x.snap.runningRows(), func(r store.Row) bool { return r.ID == head && r.Status == outbox.StatusSkipped }) {
			why.Text += " That event was skipped, but its handler is still running."
		}
		return why
	case relayMissing:
		return client.WaitReason{Code: noRelay, Text: "It was sent, but no relay is active to record its outcome."}
	}
	return x.place(r, o)
}

// needsNoOwner reports whether the relay settles a row without an owner. It waits for an owner that has lost its durable,
// and for the subscriber of a published event.
func (s *Snapshot) needsNoOwner(r *store.Row) bool {
	owns := func(sub meshtype.SubscriptionState) bool { return slices.Contains(sub.Consumers, r.Consumer) }
	written := r.ID != "" && r.Headers[mesh.PublishedIDHeader] == ""
	return written && len(s.Taps.Of(r.Consumer)) > 0 && !slices.ContainsFunc(s.Subscriptions, owns)
}

func behind(head string) client.WaitReason {
	if head == "" {
		return client.WaitReason{Code: earlierEvent, Text: "It waited for an earlier event of its aggregate, and is about to be sent."}
	}
	return client.WaitReason{Code: earlierEvent, EventId: head, Text: "It waits for the earlier event " + head + " of its aggregate."}
}

// stop returns why an owner takes no events at all.
func (x *Explainer) stop(consumer string, o *owner) (why client.WaitReason, stopped bool) {
	c, stopped := o.health.Find(subhealth.Paused, subhealth.Disabled)
	switch {
	case stopped && c.State == subhealth.Disabled:
		return client.WaitReason{Code: Paused, Text: "The webhook endpoint of " + consumer + " is disabled."}, true
	case stopped:
		why = client.WaitReason{Code: Paused, Text: "The subscriber " + consumer + " is paused"}
		if o.visible && o.Durable.Paused {
			why.By = subview.PausedBy(o.SubscriptionState)
			why.Until = o.Durable.PausedUntil.UTC()
			if why.By != "" {
				why.Text += " by " + why.By
			}
			why.Text += " until " + why.Until.Format(time.RFC3339)
		}
		why.Text += "."
		return why, true
	}
	c, stopped = o.health.Find(subhealth.NoProcess)
	why = client.WaitReason{Code: noProcess, Text: "No process is running " + consumer + "."}
	if o.visible && c.Service != "" {
		why.Text += " Start the service " + c.Service + "."
	}
	return why, stopped
}

func (x *Explainer) place(r *store.Row, o *owner) client.WaitReason {
	why := client.WaitReason{Code: queued}
	var waiting operator.StateCount
	running := 0
	if rows := x.snap.rows; rows != nil {
		for _, c := range rows.ByConsumer[r.Consumer] {
			switch c.State {
			case eventstate.Waiting:
				waiting = c
			case eventstate.Running:
				running = c.Events
			}
		}
	}
	switch ahead := olderThan(r, waiting); {
	case o.Durable.FairQueue != nil && len(o.Durable.FairQueue.Tenants) > 1 && r.ID != "":
		why.Text = "It waits for its tenant's turn at " + r.Consumer + "."
	case ahead == 0:
		why.Text = "It is next in the queue of " + r.Consumer + "."
	default:
		why.Ahead = ahead
		why.Text = fmt.Sprintf("It is queued at %s, behind about %s.", r.Consumer, quantity.Of(ahead, "waiting event"))
	}
	if running > 0 {
		why.Text += fmt.Sprintf(" Handlers are running on %s.", quantity.Of(running, "event"))
	}
	if o.limit != "" && o.visible {
		why.Limit = o.limit
		why.Text += " " + render.Sentence(o.limit)
	}
	return why
}

// limitOf says what holds a subscription's queue back, or returns "".
func (s *Snapshot) limitOf(subscription string) string {
	var latest roster.SubscriptionInfo
	slots := 0
	for i := range s.Processes {
		if info := s.Processes[i].Subscription(subscription); info != nil {
			latest = *info
			slots += info.Concurrency
		}
	}
	if latest.LimitConcurrency > 0 {
		slots = min(slots, latest.LimitConcurrency)
	}
	calls := map[roster.Run]bool{} // the events of a batch share one call
	for _, run := range s.Runs {
		if run.Subscription == subscription {
			calls[roster.Run{Instance: run.Instance, Since: run.Since}] = true
		}
	}
	switch full := slots > 0 && len(calls) >= slots; {
	case full && slots == 1:
		return "its only handler is busy"
	case full:
		return fmt.Sprintf("all %d handlers are busy", slots)
	case latest.LimitRate > 0:
		return fmt.Sprintf("its limit is %s in %s", quantity.Of(latest.LimitRate, "start"), cmp.Or(latest.LimitPer, time.Second))
	case latest.LimitConcurrency > 0:
		return fmt.Sprintf("its limit is %s at once", quantity.Of(latest.LimitConcurrency, "handler"))
	}
	return ""
}

// olderThan estimates how many waiting events precede a row, as if their seqs were spread evenly.
func olderThan(r *store.Row, waiting operator.StateCount) int {
	switch {
	case r.ID == "" || r.Seq > waiting.Last:
		return waiting.Events
	case r.Seq <= waiting.First:
		return 0
	}
	return int(math.Round(float64(waiting.Events-1) * float64(r.Seq-waiting.First) / float64(waiting.Last-waiting.First)))
}

func (x *Explainer) ownerOf(consumer string) *owner {
	o, known := x.owners[consumer]
	if known {
		return o
	}
	i := slices.IndexFunc(x.snap.Subscriptions, func(sub meshtype.SubscriptionState) bool {
		return sub.Durable != nil && slices.Contains(sub.Consumers, consumer)
	})
	if i >= 0 {
		sub := &x.snap.Subscriptions[i]
		o = &owner{SubscriptionState: sub, health: x.facts().Of(sub), service: x.facts().ServiceOf(sub), limit: x.snap.limitOf(sub.Name), heads: x.headsOf(sub)}
		o.visible = x.actor.MayFor(access.ViewSubscriptions, sub.Consumers...)
	}
	x.owners[consumer] = o
	return o
}

func (x *Explainer) headsOf(sub *meshtype.SubscriptionState) map[[2]string]string {
	heads, scope := map[[2]string]string{}, x.actor.ScopeOf(access.ViewEvents) // a subscription may serve several teams
	for i := range x.snap.Blocked[sub.Name] {
		if b := &x.snap.Blocked[sub.Name][i]; scope.Covers(b.Head.Consumer) {
			heads[[2]string{b.AggregateType, b.AggregateID}] = b.Head.EventID
		}
	}
	if !sub.Durable.Ordered {
		return heads
	}
	for _, r := range x.snap.runningRows() {
		if slices.Contains(sub.Consumers, r.Consumer) && scope.Covers(r.Consumer) {
			heads[[2]string{r.AggregateType, r.AggregateID}] = r.ID
		}
	}
	return heads
}
