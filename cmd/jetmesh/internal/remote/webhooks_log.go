package remote

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

func formatMillis(ms float32) string {
	return time.Duration(float64(ms) * float64(time.Millisecond)).Round(time.Millisecond).String()
}

func newWebhooksDeliveries(s *settings.Settings) *cobra.Command {
	var p paging
	var q client.SearchWebhookDeliveriesParams
	var since, until operate.TimeFlag
	cmd := &cobra.Command{Use: "deliveries [ID]", Short: "Search the latest requests to an endpoint, or to all, newest first", Args: settings.CheckArgs(cobra.MaximumNArgs(1)),
		Long: `Search the latest requests to an endpoint, or to all, newest first.

--outcome failed searches the failure log, which reaches further back.
-o json shows each request's headers too.`}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		q.From = since.Time
		q.To = until.Time
		header := []string{"AT", "EVENT", "TYPE", "ATTEMPT", "STATUS", "TOOK", "ANSWER"}
		if len(args) == 0 {
			header = []string{"AT", "ENDPOINT", "STATUS", "TYPE", "ANSWER", "EVENT"}
		} else if ids, err := c.ids(endpointResource, args); err != nil {
			return err
		} else {
			q.EndpointId = ids[0]
		}
		return listing[client.WebhookAttempt]{
			plural: "deliveries", header: header,
			shown: []operate.Column{operate.Whole("EVENT"), operate.Cut("ENDPOINT", 10), operate.Whole("STATUS"), typeColumn, operate.Whole("ATTEMPT").Optional(2),
				operate.Whole("TOOK").Optional(3), operate.Cut("ANSWER", 14).Optional(1), operate.Whole("AT").As("AGE")},
			fetch: func(ctx context.Context, p paging) (any, error) {
				q.Limit, q.Cursor = p.limit, p.cursor
				return c.SearchWebhookDeliveries(ctx, q)
			},
			row: func(a client.WebhookAttempt) []any {
				status, text := fmt.Sprint(a.Status), a.Answer
				if a.Status == 0 {
					status = "-"
					text = a.Error
				}
				if a.Location != "" {
					text = "redirect to " + a.Location
				}
				if len(a.HalvedEventIds) > 0 {
					text = strings.TrimSpace("(sent again in halves) " + text)
				}
				if q.EndpointId == "" {
					return []any{a.StartedAt, c.displayName(endpointResource, a.EndpointId), status, a.EventType, operate.Clip(text, 80), a.EventId}
				}
				return []any{a.StartedAt, a.EventId, a.EventType, a.Attempt, status, formatMillis(a.DurationMs), operate.Clip(text, 80)}
			},
		}.run(c, p)
	})
	flags := cmd.Flags()
	flags.StringVar(&q.Outcome, "outcome", "", "succeeded or failed")
	flags.IntVar(&q.Status, "status", 0, "HTTP status of the response")
	flags.StringVar(&q.EventId, "event", "", "id of the event, or the Webhook-Id of a batch")
	flags.StringVar(&q.EventType, "type", "", "type of the event")
	flags.Var(&since, "since", "from this time on: 2026-01-31T08:00:00Z, or 90m ago")
	flags.Var(&until, "until", "before this time")
	settings.CommandLineOnly(cmd, "outcome", "status", "event", "type", "since", "until")
	completeValues(cmd, "outcome", "succeeded", "failed")
	p.register(cmd)
	return cmd
}

func newWebhooksStats(s *settings.Settings) *cobra.Command {
	cmd := newShow(s, endpointResource, "Show the success rate and latency of an endpoint's latest requests", (*client.Client).GetWebhookStats,
		func(t *operate.Table, a operate.Answer[client.WebhookStats]) {
			st := a.Value
			t.Field("attempts", quantity.Number(st.Attempts))
			if st.Attempts > 0 {
				t.Field("since", st.Since)
				t.Field("succeeded", fmt.Sprintf("%s (%.1f%%)", quantity.Number(st.Succeeded), 100*st.SuccessRate))
				t.Field("latency", fmt.Sprintf("median %s, p95 %s, p99 %s", formatMillis(st.P50Ms), formatMillis(st.P95Ms), formatMillis(st.P99Ms)))
			}
		})
	cmd.Use = "stats ID..."
	cmd.Aliases = nil
	return cmd
}
