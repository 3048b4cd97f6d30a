package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/retry"
)

// waitEndings are the exit codes of events wait, by the event's state. Scripts depend on them.
var waitEndings = map[string]struct {
	exit int
	text string
}{
	"exhausted":     {10, "is exhausted"},
	"skipped":       {11, "was skipped"},
	"no-subscriber": {12, "has no subscriber"},
	"taps-only":     {13, "has reached only taps"},
	"waiting":       {14, "is still waiting"},
}

func newEventsWait(s *settings.Settings) *cobra.Command {
	var subscriber string
	var timeout time.Duration
	cmd := &cobra.Command{Use: "wait ID", Short: "Wait until an event is handled, exhausted or skipped", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Wait until a written, published or scheduled event is handled, exhausted or skipped.

It exits with 0 if the event is handled, 10 if exhausted, 11 if skipped, 12 if it has no subscriber,
13 if only taps get it, and 14 if it is still waiting after --timeout.`,
		Example: "  jetmesh events wait 0197c2f1-6d0e-7b3a-9c41-5e2f8a7d1b06 --subscriber mail --timeout 30s"}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := c.ids(eventResource, args)
		switch {
		case err != nil:
			return err
		case len(ids) > 1:
			return settings.NewUsageError(errors.New("give one id"))
		case timeout <= 0:
			return settings.NewUsageError(errors.New("--timeout must be positive"))
		}
		answer, err := c.waitForEvent(ids[0], subscriber, time.Now().Add(timeout))
		if err != nil {
			return operate.WithTarget("event "+ids[0], err)
		}
		return c.printWaitResult(answer)
	})
	cmd.Flags().StringVar(&subscriber, "subscriber", "", "of a published event: wait for this subscriber only")
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long to wait")
	settings.CommandLineOnly(cmd, "subscriber", "timeout")
	return cmd
}

// waitForEvent asks until the event has a result or the time is over. It continues through outages.
func (c *adminCall) waitForEvent(id, subscriber string, until time.Time) (answer operate.Answer[client.WaitResult], err error) {
	ask := func() error {
		for {
			p := client.WaitForEventParams{Subscriber: subscriber, Seconds: min(max(int(time.Until(until).Round(time.Second).Seconds()), 1), 5)}
			answer, err = operate.Call(c.ctx, func(ctx context.Context) (client.WaitResult, error) { return c.WaitForEvent(ctx, id, p) })
			failed, _ := errors.AsType[*operate.Error](err)
			outage := failed != nil && failed.Exit == operate.ExitUnreachable
			if !outage && (err != nil || answer.Value.State != "waiting") || time.Now().After(until) || outage && retry.Sleep(c.ctx, time.Second) != nil {
				return err
			}
		}
	}
	err = ask()
	if missing, ok := errors.AsType[*operate.Error](err); ok && missing.Exit == operate.ExitNotFound {
		for _, other := range c.otherOutboxes() {
			c.ctx = client.WithOutbox(c.ctx, other.Name)
			if other.Admin != "running" {
				missing = unsearched(missing, "Another outbox may have it: "+other.Name+" did not answer.")
				continue
			}
			if failed, ok := errors.AsType[*operate.Error](ask()); !ok || failed.Exit != operate.ExitNotFound {
				c.remark("outbox", other.Name)
				return answer, err
			}
		}
		return answer, missing
	}
	return answer, err
}

func (c *adminCall) printWaitResult(answer operate.Answer[client.WaitResult]) (err error) {
	r := answer.Value
	if c.json {
		err = c.printJSON(answer.Body)
	} else if len(r.Consumers) > 0 {
		t := c.table("CONSUMER", "STATE", "EVENT", "ERROR")
		for _, at := range r.Consumers {
			t.Row(at.Consumer, operate.State(stateWord(string(at.State), false), string(at.State)), at.EventId, at.ErrorCode)
		}
		err = t.Flush()
	}
	if err != nil || r.State == "handled" {
		return err
	}
	ending, known := waitEndings[r.State]
	if !known {
		ending.exit = operate.ExitFailed
		ending.text = "is " + r.State
	}
	failure := operate.Failed(fmt.Sprintf("event %s %s", r.Id, ending.text), ending.exit)
	failure.Code = r.State
	return failure
}
