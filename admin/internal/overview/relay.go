package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/text/quantity"
	"jetmesh/saga"
)

// processFailing is the errorCode of a cause about a process that keeps failing.
const processFailing = "process_failing"

// relayCauses adds the processes that keep failing, and the reasons for which events stay in the outbox.
func relayCauses(o *draft, snap *snapshot.Snapshot, facts *subhealth.Facts) {
	o.Relay = snap.Relay
	failing := facts.Errors
	if len(snap.Unreachable) > 0 { // every process fails for that reason
		failing = nil
	}
	for _, r := range failing {
		r.Error = facts.ErrorText(r.Error)
		c := codedCause(client.Cause{
			Kind: "relay", Code: client.EventsWaiting, ErrorCode: processFailing, NeedsPerson: true,
			Text: sentence(r.Text()), Remedy: sentence(r.Remedy), Since: r.Since, Command: "doctor",
		})
		c.process = r
		if r.Role == lasterror.Relay {
			c.condition = relayFailing
		}
		if r.InTable {
			c.Source = snap.Relay.Source
		}
		o.add(c)
	}
	o.add(missingRelay(snap)...)
	o.add(slowRelay(snap)...)
	o.add(waitingConsumers(snap)...)
}

// relayPatience is how long an outbox may be without a relay, as in a restart, before the overview says so.
const relayPatience = 30 * time.Second

// missingRelay returns a cause if the outbox's relay is gone, or if events wait for its first one.
func missingRelay(snap *snapshot.Snapshot) []cause {
	r, since := snap.Relay, snap.NoRelaySince
	waited := time.Duration(float64(r.OldestUnpublishedSeconds) * float64(time.Second))
	gone := !snap.RelayMissedAt.IsZero() && snap.At.Sub(snap.RelayMissedAt) > relayPatience
	if r.LeaseHolder != "" || !gone && (r.Pending == 0 || waited <= relayPatience) {
		return nil
	}
	if r.LeaseEpoch == 0 { // otherwise an event may have waited for another reason, before the relay stopped
		since = snap.At.Add(-waited)
	}
	text := "No active relay: new events will wait."
	if r.Pending > 0 {
		text = fmt.Sprintf("No active relay: %s waiting.", quantity.Of(r.Pending, "event"))
	}
	return []cause{codedCause(client.Cause{Kind: "relay", Code: client.RelayMissing, Text: text, NeedsPerson: true, Count: r.Pending, Since: since.UTC(),
		Remedy: "Run `jetmesh serve`, or a service with a relay.", Command: "relays"})}
}

// slowRelay returns a cause if events wait although a relay holds the lease.
func slowRelay(snap *snapshot.Snapshot) []cause {
	patience := relayPatience
	if len(subhealth.ServedInTurn(snap.Subscriptions)) > 0 { // the relay needs up to a minute to record that a row waits for its turn
		patience += time.Minute
	}
	if snap.Relay.LeaseHolder == "" || snap.OldestUnsent <= patience {
		return nil
	}
	return []cause{codedCause(client.Cause{
		Kind: "relay", Code: client.EventsWaiting, ErrorCode: "relay_behind", Source: snap.Relay.Source, NeedsPerson: snap.OldestUnsent > subhealth.RelayStuckAfter,
		Text: fmt.Sprintf("The relay is behind: %s waiting.", quantity.Of(snap.Relay.Pending, "event")), Count: snap.Relay.Pending,
		Since: snap.At.Add(-snap.OldestUnsent), Command: "doctor",
	})}
}

// waitingConsumers returns a cause for each consumer whose events wait in the table. An owner that lags has conditions
// of its own, and handling the events of dead sagas is optional.
func waitingConsumers(snap *snapshot.Snapshot) (causes []cause) {
	owners, inTurn := snap.Owners(), subhealth.ServedInTurn(snap.Subscriptions)
	for _, w := range snap.WaitingConsumers {
		if inTurn[w.Consumer] {
			continue
		}
		waiting := quantity.Of(int(w.Rows), "event")
		c := client.Cause{
			Kind: "events", Code: client.EventsWaiting, Text: fmt.Sprintf("The subscriber %s is not taking events, or is behind: %s waiting.", w.Consumer, waiting), Count: int(w.Rows),
			Since: snap.At.Add(-w.Oldest), Consumer: w.Consumer, Subscription: owners[w.Consumer], Command: "events ls --status waiting --subscriber " + w.Consumer,
		}
		switch {
		case c.Subscription != "" || !snap.IsCurrent(snapshot.NATSServer):
		case w.Consumer == saga.DefaultDeadConsumer:
			c.Text = fmt.Sprintf("No service handles %s, which is told of dead sagas: %s waiting.", w.Consumer, waiting)
			c.Remedy = "A handler is optional. Once the sagas are repaired, skip the events."
		default:
			c.Text = fmt.Sprintf("No service handles %s: %s waiting.", w.Consumer, waiting)
			c.Remedy = "Start the service that handles it. If its name is a mistake, skip the events."
			c.NeedsPerson = w.Oldest >= subhealth.UnservedAfter
		}
		causes = append(causes, newCause(consumerWaiting, c))
	}
	return causes
}

// referToCause replaces the remedies that a broken server or a failing relay makes wrong.
func (s *Handlers) referToCause(causes []cause, facts *subhealth.Facts) {
	broken := slices.ContainsFunc(causes, func(c cause) bool {
		check, found := strings.CutPrefix(c.ErrorCode, checkFailed)
		return c.Kind == "server" || found && doctor.StopsRelay(check)
	})
	failing := slices.ContainsFunc(facts.Errors, func(r lasterror.Report) bool { return r.IsRelayOf(health.OutboxOf(s.DB, s.Schema)) })
	for i, c := range causes {
		ofRelay := c.Code == client.RelayMissing || slices.Contains([]string{topicwatch.NoRelay, topicwatch.RelayFailing}, c.ErrorCode)
		if ofRelay && (broken || failing) || c.ErrorCode == processFailing && broken {
			causes[i].consequence = true
			causes[i].Remedy = "Fix the problems above first: this may be their consequence."
		}
	}
}
