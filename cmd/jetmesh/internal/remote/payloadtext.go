package remote

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

func (t *searchText) registerForPayloads(cmd *cobra.Command) {
	cmd.Flags().Var(t, "payload-text", "only events whose payload contains this text, ignoring case; searches from the newest")
	settings.CommandLineOnly(cmd, "payload-text")
}

// maxPayloadHits bounds the aggregates that trace offers.
const maxPayloadHits = 10

// offerPayloadHits follows a trace that has found no id. It lists the aggregates whose recent events contain the text,
// and says in the error how far it has searched.
func (c *adminCall) offerPayloadHits(text string, missing *operate.Error) error {
	ctx := withoutLink(c.ctx)
	events, err := c.ListEvents(ctx, client.ListEventsParams{PayloadText: text})
	if err != nil { // the token may not read payloads
		return missing
	}
	published, _ := c.ListPublishedEvents(ctx, client.ListPublishedEventsParams{PayloadText: text}) // its user may have no access to the log
	hits := events.Items
	for _, e := range published.Items {
		hits = append(hits, client.Event{EventType: e.EventType, AggregateType: e.AggregateType, AggregateId: e.AggregateId, CreatedAt: e.CreatedAt})
	}
	searched := "All payloads were searched."
	if events.NextCursor+published.NextCursor != "" {
		back := slices.MaxFunc([]time.Time{events.SearchedTo, published.SearchedTo}, time.Time.Compare)
		searched = fmt.Sprintf("Payloads were searched back to %s. For older ones: jetmesh events ls --payload-text %s", operate.Time(back), shellWord(text))
	}
	if len(hits) == 0 {
		missing.Advice = "No payload matches. " + searched
		return missing
	}
	missing.Detail = "no record has this id"
	missing.Advice = "jetmesh trace AGGREGATE follows one of those above. " + searched
	return cmp.Or(c.printPayloadHits(text, hits), error(missing))
}

func (c *adminCall) printPayloadHits(text string, hits []client.Event) error {
	at := func(e client.Event) time.Time { return cmp.Or(e.WrittenAt, e.CreatedAt) }
	slices.SortStableFunc(hits, func(a, b client.Event) int { return at(b).Compare(at(a)) })
	fmt.Fprintf(c.out, "%s is in the payloads of these aggregates:\n\n", operate.Printable(text))
	table := c.table("AGGREGATE", "LATEST MATCH", "AGE")
	seen := map[string]bool{}
	for _, e := range hits {
		if name := aggregateName(e.AggregateType, e.AggregateId); !seen[name] && len(seen) < maxPayloadHits {
			seen[name] = true
			table.Row(name, e.EventType, at(e))
		}
	}
	err := table.Flush()
	fmt.Fprintln(c.out)
	return err
}
