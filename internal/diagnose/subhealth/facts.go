package subhealth

import (
	"strings"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// Facts are what is known of a mesh, besides the state of each subscription. The maps' keys are subscriptions' names,
// unless a comment says otherwise.
type Facts struct {
	Now         time.Time
	BehindAfter time.Duration // default 5 min
	Unread      []string      // the facts that could not be read, as nouns
	HideErrors  bool          // the reader may not see the errors of processes, which name hosts and users
	NoRelay     bool
	Running     map[string]bool // nil if the processes could not be read
	Errors      []lasterror.Report
	Failures    map[string]Failures
	Held        []operator.HeldAggregate // of one outbox
	Oldest      Oldest
	Endpoints   map[string][]Endpoint
	Queues      Queues
	Losses      map[string][]*marks.Loss
	Rewinds     marks.Rewinds
	Emptying    map[string]bool // by consumer: a rebuild waits for an operator to empty the read model

	services       services
	troubled       map[string][]*roster.Process // the processes that report hung, starved or busy handlers
	handlers       map[string]int               // how many events its processes can handle at once
	servedSince    map[string]time.Time         // the start of its oldest running process
	poolHolders    map[string]string            // who holds the connections for which its events wait, in one process
	missing        map[string][]roster.MissingHandler
	limitUse       map[string]limitUse
	workedAt       map[string]workedAt
	crashes        map[string][]time.Time // the starts of processes that died before their first heartbeat
	divisions      map[string]roster.Division
	waits          map[string][]processWait        // for the database that the subscription is bound to
	stuck          map[string][]topicwatch.Problem // by consumer
	webhooksPull   bool                            // a process pulls for some endpoint or router
	webhooksListed bool                            // the roster has a process of the role webhook
	unrouted       map[string]int                  // by router: the events that are not in the endpoints' queues yet
}

// Failures counts a subscription's failed events.
type Failures struct {
	Retrying, Exhausted int
	Postponed           int           // among the retrying ones; they wait in Postgres
	Planned             int           // among the retrying ones; their handler has asked for the wait, so they are not failing
	Overtime            view.Overtime // among the retrying ones; they have no attempts left
	TimedOut            bool          // some are retrying after a timeout
	UnhandledSince      time.Time     // since when events have waited for a handler of their type
	OtherErrors         bool          // some are retrying for another reason than that
	Held                int           // the later events of their aggregates, if known
}

// NoteRetrying notes the error code of events that have been retrying since a time.
func (f *Failures) NoteRetrying(code string, since time.Time) {
	f.TimedOut = f.TimedOut || code == mesh.CodeTimeout
	f.OtherErrors = f.OtherErrors || code != mesh.CodeNoHandler
	if code == mesh.CodeNoHandler && (f.UnhandledSince.IsZero() || since.Before(f.UnhandledSince)) {
		f.UnhandledSince = since
	}
}

// SetProcesses takes facts from the roster. Set Now first.
func (f *Facts) SetProcesses(processes []roster.Process) {
	f.Running = map[string]bool{}
	f.troubled = map[string][]*roster.Process{}
	f.webhooksListed = false
	f.handlers = map[string]int{}
	f.servedSince = map[string]time.Time{}
	f.poolHolders = map[string]string{}
	f.limitUse = map[string]limitUse{}
	f.workedAt = map[string]workedAt{}
	f.missing = roster.MissingHandlers(processes, f.Now)
	f.crashes = map[string][]time.Time{}
	f.divisions = roster.Divisions(processes, f.Now)
	f.waits = waitsOf(processes, f.Now)
	f.services = servicesOf(processes, f.Now)
	for i := range processes {
		p := &processes[i]
		silent := f.Now.Sub(p.SeenAt)
		for _, sub := range p.Subscriptions {
			f.Running[sub.Name] = f.Running[sub.Name] || silent <= roster.GoneAfter
			f.noteWorkedAt(&sub, silent <= roster.GoneAfter)
			if silent <= roster.GoneAfter {
				f.handlers[sub.Name] += sub.Concurrency
				f.noteLimitUse(&sub)
				if len(sub.ConnectionHolders) > 0 {
					f.poolHolders[sub.Name] = sub.ConnectionHolders.String()
				}
				if since, known := f.servedSince[sub.Name]; !known || p.StartedAt.Before(since) {
					f.servedSince[sub.Name] = p.StartedAt
				}
				f.webhooksListed = f.webhooksListed || strings.HasPrefix(sub.Name, hookstream.QueuePrefix) || strings.HasPrefix(sub.Name, hookstream.RouterPrefix)
			} else if p.SeenAt.Sub(p.StartedAt) < roster.HeartbeatInterval && !p.Stopping {
				f.crashes[sub.Name] = append(f.crashes[sub.Name], p.StartedAt)
			}
			if len(p.Hung)+len(p.Starved)+len(p.Busy) > 0 && silent <= roster.HungReportTTL {
				f.troubled[sub.Name] = append(f.troubled[sub.Name], p)
			}
		}
	}
}

// WaitsForConnections reports whether a subscription's events wait for the connections that handlers share.
func (f *Facts) WaitsForConnections(subscription string) bool {
	return f.poolHolders[subscription] != ""
}

// SetSubscribers takes facts from the state of topics, which may be nil. Set Now first.
func (f *Facts) SetSubscribers(known *topicwatch.Mesh) {
	f.Emptying = map[string]bool{}
	f.stuck = map[string][]topicwatch.Problem{}
	if known == nil {
		return
	}
	for _, s := range known.Subscribers {
		f.Emptying[s.Consumer] = s.AwaitsEmptying()
	}
	for _, p := range known.Problems(nil, nil, f.Now) {
		if p.Stuck {
			f.stuck[p.Consumer] = append(f.stuck[p.Consumer], p)
		}
	}
}

// SetDurables takes facts from the durables that others depend on: those of endpoints, and of the routers in front of
// their queues.
func (f *Facts) SetDurables(subs []meshtype.SubscriptionState) {
	f.unrouted = map[string]int{}
	for i := range subs {
		if d := subs[i].Durable; d != nil && d.Waiting > 0 && IsWebhooks(&subs[i]) {
			f.webhooksPull = true
		}
		if d := subs[i].Durable; d != nil && endpoints.IsRouter(&subs[i]) {
			f.unrouted[subs[i].Name] = int(d.Backlog())
		}
	}
}

// ServedInTurn returns the consumers whose events wait in an outbox for their tenant's turn. The health of their
// subscription counts these events.
func ServedInTurn(subs []meshtype.SubscriptionState) map[string]bool {
	consumers := map[string]bool{}
	for _, s := range subs {
		if s.Durable != nil && s.Durable.FairQueue != nil {
			for _, consumer := range s.Consumers {
				consumers[consumer] = true
			}
		}
	}
	return consumers
}

// IsWebhooks reports whether the role webhook runs a subscription: it is that of an endpoint, or a router.
func IsWebhooks(sub *meshtype.SubscriptionState) bool {
	_, isEndpoint := endpoints.IDOf(sub.Name)
	return isEndpoint || endpoints.IsRouter(sub)
}

// IsRouterConsumer reports whether a consumer's events are those that a router passes on to webhook endpoints.
func IsRouterConsumer(name string) bool {
	return name == endpoints.TopicsConsumer || taps.IsConsumerOf(name, hookstream.RouterTap)
}

// ErrorText returns the error of a process, if the reader may see it.
func (f *Facts) ErrorText(text string) string {
	if f.HideErrors {
		return "doctor has the error"
	}
	return text
}
