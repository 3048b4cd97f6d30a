package direct

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

func newTopicsList(s *settings.Settings) *cobra.Command {
	var output settings.OutputFormat
	cmd := &cobra.Command{Use: "ls", Short: "List the published event types with their outboxes and subscribers", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `List the published event types of the whole mesh, with their outboxes and subscribers.

LAG counts the events that are not copied for a subscriber yet. WAITING counts the events of all
types that NATS has for its handlers or webhook endpoints. The numbers are a few seconds old.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withTopics(s, cmd, func(ctx context.Context, op topics.Operator) error {
				list, err := op.List(ctx)
				if err != nil {
					return err
				}
				subs, _ := engine.Of(op.Mesh).Registry.Subscriptions(ctx) // without them, the health is unknown
				facts := readHealth(ctx, s, cmd, op.Mesh, subs)
				health := facts.Subscribers(subs, topicListeners(ctx, op.Mesh, facts))
				if output == "json" {
					return settings.PrintJSON(cmd.OutOrStdout(), withHealth(list, health))
				}
				return printTopics(cmd.OutOrStdout(), list, health)
			})
		}}
	output.Register(cmd)
	return cmd
}

// topicListeners returns the endpoints that take published events.
func topicListeners(ctx context.Context, m *mesh.Mesh, facts *subhealth.Facts) (listeners []subhealth.Listener) {
	all, _ := endpoints.NewRegistry(m).List(ctx) // readHealth has warned if endpoints cannot be read
	for i := range all {
		e := &all[i]
		if !slices.Contains(e.Consumers, endpoints.TopicsConsumer) {
			continue
		}
		l := subhealth.Listener{Endpoint: subhealth.Endpoint{ID: e.ID}, Name: e.Name, Subscription: endpoints.SubscriptionOf(e.ID), EventTypes: e.Types}
		if states := facts.Endpoints[l.Subscription]; len(states) > 0 {
			l.Endpoint = states[0]
		}
		listeners = append(listeners, l)
	}
	return listeners
}

// withHealth returns the listing's JSON, with the field health in each subscriber.
func withHealth(list topics.Listing, health subhealth.Subscribers) any {
	type subscriber struct {
		topics.Subscriber
		Health subhealth.Health `json:"health"`
	}
	type topic struct {
		topics.Topic
		Subscribers []subscriber `json:"subscribers"`
	}
	items := make([]topic, len(list.Topics))
	for i, t := range list.Topics {
		items[i] = topic{t, []subscriber{}}
		for _, s := range t.Subscribers {
			h, waiting := health.Of(s, &t, list.Outboxes)
			s.Waiting = waiting
			items[i].Subscribers = append(items[i].Subscribers, subscriber{s, h})
		}
	}
	return map[string]any{"items": items, "outboxes": list.Outboxes}
}

func printTopics(w io.Writer, list topics.Listing, health subhealth.Subscribers) error {
	var err error
	if len(list.Topics) == 0 {
		err = printLines(w, "No outbox has reported a published event, and "+operate.Word(w, "nobody", "no consumer")+" subscribes.")
	} else {
		err = printLogs(w, list.Topics)
	}
	if slices.ContainsFunc(list.Topics, func(t topics.Topic) bool { return len(t.Subscribers) > 0 }) {
		err = cmp.Or(err, printLines(w, ""), printSubscribers(w, list, health))
	}
	for _, o := range list.Outboxes {
		if o.Stale {
			err = cmp.Or(err, printLines(w, "", fmt.Sprintf("Outbox %s has no active relay that serves topics.", operate.Printable(o.Name)),
				fmt.Sprintf("Its last report is from %s. Run `jetmesh doctor` with its database.", operate.Time(o.ReportedAt))))
		}
		if o.OmittedTypes > 0 {
			err = cmp.Or(err, printLines(w, "", fmt.Sprintf("Outbox %s has %s not fit into its report.", operate.Printable(o.Name),
				quantity.Phrase(o.OmittedTypes, "more type, which does", "more types, which do"))))
		}
	}
	return err
}

func printLogs(w io.Writer, list []topics.Topic) error {
	table := operate.NewTable(w, "TYPE", "OUTBOX", "PUBLISHED", "KEPT", "OLDEST", "RETENTION", "SUBSCRIBERS")
	table.Terminal(operate.Whole("TYPE"), operate.Whole("SUBSCRIBERS"), operate.Cut("OUTBOX", 8), operate.Whole("PUBLISHED").Optional(2), operate.Whole("KEPT"),
		operate.Whole("OLDEST").Optional(1), operate.Whole("RETENTION"))
	for _, t := range list {
		subscribers := "none"
		if len(t.Subscribers) > 0 {
			subscribers = fmt.Sprint(len(t.Subscribers))
		}
		if len(t.Logs) == 0 {
			table.Row(t.Type, "", 0, 0, "", "", subscribers)
		}
		for _, log := range t.Logs {
			table.Row(t.Type, log.Outbox, log.Published, log.Kept, log.Oldest, log.Retention, subscribers)
		}
	}
	return table.Flush()
}

// printSubscribers leaves out STATE on a terminal: it tells only of copying, and would call a stalled subscriber live.
func printSubscribers(w io.Writer, list topics.Listing, health subhealth.Subscribers) error {
	table := operate.NewTable(w, "TYPE", "SUBSCRIBER", "START", "LAG", "WAITING", "STATE", "HEALTH")
	table.Terminal(operate.Cut("TYPE", 30), operate.Whole("SUBSCRIBER"), operate.Whole("HEALTH").As("STATE"), operate.Whole("WAITING"), operate.Whole("LAG"), operate.Whole("START").Optional(1))
	for _, t := range list.Topics {
		for _, s := range t.Subscribers {
			var start any = s.Start
			if s.Start.IsZero() {
				start = "oldest"
			}
			verdict, waiting := health.Of(s, &t, list.Outboxes)
			h := subview.Health(verdict)
			table.Row(t.Type, s.Consumer, start, s.Lag, waiting, subscriberState(s), remote.WithPause(operate.HealthWithAge(h), h))
		}
	}
	return table.Flush()
}

// subscriberState describes a subscriber's state by the first problem that an operator would have to fix.
func subscriberState(s topics.Subscriber) string {
	switch {
	case s.Stopped == topics.StoppedRebuilding:
		return "rebuilding"
	case s.Subscription == "":
		return "no owner"
	case s.Paused:
		return "paused"
	case s.Stopped == topics.StoppedExhausted:
		return "stopped: too many exhausted"
	case s.Stopped == topics.StoppedUnsettled:
		return "waits for its handlers"
	case s.Stopped != "":
		return "stopped: copying fails"
	case s.Lag > 0:
		return "catching up"
	}
	return "live"
}
