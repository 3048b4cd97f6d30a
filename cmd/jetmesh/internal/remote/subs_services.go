package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
)

// These limits keep a screen short, whatever the size of the mesh.
const (
	maxRunsShown      = 5
	maxProcessesShown = 10
)

// Processes are those of each service. They are nil if they are unknown.
type Processes map[string][]client.ServiceProcess

// processes returns nil if the admin server cannot tell.
func (c *adminCall) processes() Processes {
	list, err := c.ListServices(client.WithOutbox(withoutLink(c.ctx), ""))
	if err != nil {
		return nil
	}
	all := Processes{}
	for _, service := range list.Items {
		all[service.Name] = service.Processes
	}
	return all
}

// inAllOutboxes makes a request about subscriptions count the events of all outboxes on a terminal, as the console does.
func inAllOutboxes[T any](c *adminCall, get func(context.Context) (T, error)) func(context.Context) (T, error) {
	return func(ctx context.Context) (T, error) {
		if c.terminal() && len(c.otherOutboxes()) > 0 {
			ctx = client.WithOutbox(ctx, client.AllOutboxes)
		}
		return get(ctx)
	}
}

// A serviceGroup is a heading of `subs ls`, with its subscriptions.
type serviceGroup struct {
	service string // empty for webhook endpoints, and for the subscriptions whose service is unknown
	title   string
	subs    []client.Subscription // those in trouble first
}

func trouble(sub *client.Subscription) operate.Tone { return operate.Health(sub.Health).Tone }

// groupByService puts the groups in trouble first.
func groupByService(subs []client.Subscription) (groups []*serviceGroup) {
	byTitle := map[string]*serviceGroup{}
	for _, sub := range subs {
		g := &serviceGroup{title: "Without a known service"}
		if _, isEndpoint := endpoints.IDOf(sub.Name); isEndpoint {
			g.title = "Webhook endpoints"
		} else if sub.Service != "" && sub.Exists {
			g = &serviceGroup{service: sub.Service, title: "Service " + sub.Service}
		}
		g = cmp.Or(byTitle[g.title], g)
		g.subs = append(g.subs, sub)
		byTitle[g.title] = g
	}
	for _, title := range slices.Sorted(maps.Keys(byTitle)) {
		g := byTitle[title]
		slices.SortStableFunc(g.subs, func(a, b client.Subscription) int { return cmp.Compare(trouble(&b), trouble(&a)) })
		groups = append(groups, g)
	}
	slices.SortStableFunc(groups, func(a, b *serviceGroup) int { return cmp.Compare(trouble(&b.subs[0]), trouble(&a.subs[0])) })
	return groups
}

// heading names the group with its processes, or says that it is stopped.
func (g *serviceGroup) heading(all Processes) (operate.Tone, string) {
	processes := all[g.service]
	switch {
	case g.service == "" || all == nil:
		return operate.Plain, g.title
	case !slices.ContainsFunc(g.subs, func(sub client.Subscription) bool { return sub.Withheld == "" }): // so are its processes
		return operate.Plain, g.title
	case len(processes) == 1:
		return operate.Plain, fmt.Sprintf("%s: process %s, %s", g.title, processes[0].Instance, versionOf(processes[0]))
	case len(processes) > 1:
		return operate.Plain, g.title + ": " + countByVersion(processes)
	case slices.ContainsFunc(g.subs, waitsForProcess):
		return operate.Red, g.title + " is not running, and events wait for it. Start it."
	}
	return operate.Plain, g.title + " is not running."
}

func waitsForProcess(sub client.Subscription) bool {
	return sub.Health != nil && sub.Health.State == subhealth.NoProcess && sub.Health.Level == subhealth.Attention
}

// versionOf names the version of jetmesh, and the build that tells one deploy of a service from the next.
func versionOf(p client.ServiceProcess) string {
	const digits = 8
	text := "jetmesh " + p.Version
	if p.Build != "" {
		text += ", build " + p.Build[:min(len(p.Build), digits)]
	}
	return text
}

func countByVersion(processes []client.ServiceProcess) string {
	counts := map[string]int{}
	for _, p := range processes {
		counts[versionOf(p)]++
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, quantity.GroupedPhrase(counts[version], "process", "processes")+" with "+version)
	}
	return strings.Join(parts, "; ")
}

// ShowSubscribers is `subs ls` on a terminal: the subscriptions by service, and the handlers that have run longest.
func ShowSubscribers(w io.Writer, subs []client.Subscription, processes Processes, label func(string) string) error {
	t := operate.NewTable(w, "NAME", "STATE", "WAITING", "WITHOUT COPY", "RUNNING", "FAILING", "OLDEST", "EVENT TYPES")
	t.Terminal(operate.Whole("NAME"), operate.Whole("STATE"), operate.Whole("WAITING"), operate.Whole("WITHOUT COPY").Optional(1), operate.Whole("RUNNING"), operate.Whole("FAILING"),
		operate.Whole("OLDEST").Optional(2), operate.Cut("EVENT TYPES", 16).Optional(3))
	groups := groupByService(subs)
	headed := slices.ContainsFunc(groups, func(g *serviceGroup) bool { return g.service != "" })
	var runs []client.RunningHandler
	for _, g := range groups {
		indent := ""
		if headed {
			t.Heading(g.heading(processes))
			indent = "  "
		}
		for _, sub := range g.subs {
			n, withoutCopy, oldest := cmp.Or(sub.States, &client.EventCounts{Waiting: sub.Lag, Incomplete: sub.Exists}), "", ""
			if n.WithoutCopy > 0 {
				withoutCopy = countOf(n, "withoutCopy", n.WithoutCopy)
			}
			if n.Waiting+n.Running+n.Retrying > 0 { // otherwise NATS has only the messages of skipped events
				oldest = operate.Age(sub.Health.OldestAt)
			}
			t.Row(indent+label(sub.Name), WithPause(operate.Health(sub.Health), sub.Health), countOf(n, eventstate.Waiting, n.Waiting), withoutCopy, countOf(n, eventstate.Running, n.Running),
				failingCell(n), oldest, strings.Join(sub.EventTypes, ", "))
			runs = append(runs, sub.Running...)
		}
	}
	return cmp.Or(t.Flush(), showLongestRuns(w, runs, label))
}

// WithPause adds to a terminal's cell for h the pause that a worse condition hides.
func WithPause(cell operate.DualText, h *client.SubscriptionHealth) operate.DualText {
	if h == nil || h.Conditions == nil || h.State == subhealth.Paused || h.State == subhealth.Rebuilding { // a rebuild pauses by itself
		return cell
	}
	if slices.ContainsFunc(*h.Conditions, func(c client.HealthCondition) bool { return c.State == subhealth.Paused }) {
		cell.Terminal += ", paused"
	}
	return cell
}

func showLongestRuns(w io.Writer, runs []client.RunningHandler, label func(string) string) error {
	if len(runs) == 0 {
		return nil
	}
	slices.SortStableFunc(runs, func(a, b client.RunningHandler) int { return a.Since.Compare(b.Since) })
	t := operate.NewTable(w, "SUBSCRIBER", "FOR", "EVENT", "AGGREGATE", "TYPE", "PROCESS")
	t.Terminal(operate.Whole("SUBSCRIBER"), operate.Whole("FOR"), operate.Whole("EVENT"), operate.Cut("PROCESS", 20), aggregateColumn.Optional(1),
		operate.Cut("TYPE", 12).Optional(2))
	for _, r := range runs[:min(len(runs), maxRunsShown)] {
		since := operate.DualText{Terminal: runningFor(r)}
		if r.PastTimeout {
			since = operate.DualText{Terminal: runningFor(r) + ", hung", Tone: operate.Red}
		}
		t.Row(label(r.Subscription), since, r.EventId, r.AggregateId, r.EventType, r.Instance)
	}
	_, err := io.WriteString(w, "\nHandlers that have been running longest:\n")
	return cmp.Or(err, t.Flush())
}

// ShowSubscriber begins `subs show` on a terminal. state is that of a pipe, and sources are those of a tap.
func ShowSubscriber(t *operate.Table, sub *client.Subscription, sources []string, state string, processes Processes) {
	t.Field("name", operate.Subscription(sub.Name))
	t.Field("service", sub.Service)
	t.Field("kind", sub.Kind)
	if !slices.Equal(sub.Consumers, []string{sub.Name}) {
		t.Field("consumers", strings.Join(sub.Consumers, ", "))
	}
	t.Field("listens to", strings.Join(sources, ", "))
	if sub.PausedBy != "" {
		state += ", by " + sub.PausedBy
	}
	if !slices.Contains([]string{"active", "consumed", "idle"}, state) { // the health says more
		t.Field("state", state)
	}
	t.Field("health", operate.HealthWithAge(sub.Health))
	for _, line := range operate.Conditions(sub.Health) {
		t.Field("condition", line)
	}
	if n := sub.States; n != nil {
		t.Field("events", statesWithBriefRuns(n, briefRuns(sub, n)))
		if sub.Withheld == "" {
			t.Field("list them", listCommand(sub.Consumers, n))
		}
	}
	for _, r := range sub.Running[:min(len(sub.Running), maxRunsShown)] {
		t.Field("running", strings.TrimSpace(r.EventType+" "+aggregateName(r.AggregateType, r.AggregateId))+" "+r.EventId+" "+runningText(r))
	}
	if sub.Service == "" {
		return
	}
	own := processes[sub.Service]
	for _, p := range own[:min(len(own), maxProcessesShown)] {
		text := fmt.Sprintf("%s, %s, started %s ago", p.Instance, versionOf(p), operate.Age(p.StartedAt))
		if p.Stopping {
			text += ", stopping"
		}
		t.Field("process", text)
	}
	if len(own) > maxProcessesShown {
		t.Field("in all", countByVersion(own))
	}
}

// listCommand returns the command that lists the counted events that have not ended, or "" if none does.
func listCommand(consumers []string, n *client.EventCounts) string {
	counts := map[string]int{eventstate.Waiting: n.Waiting, eventstate.Running: n.Running, eventstate.Retrying: n.Retrying, eventstate.Exhausted: n.Exhausted}
	states := slices.DeleteFunc(slices.Clone(eventstate.All), func(state string) bool { return counts[state] == 0 })
	if !n.Listed || len(states) == 0 {
		return ""
	}
	return "jetmesh events ls --subscriber " + strings.Join(consumers, ",") + " --status " + strings.Join(states, ",")
}
