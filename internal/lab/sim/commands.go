package sim

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// commands enqueues compensation commands in writers' transactions. Their executor follows scripts too.
var commands = feature{
	name: "commands",
	ops: []op{
		{"command {new} in={outbox} script={script} limit={|none} tx={tx}", 5, enqueue},
		{"skip-command {mark}", 1, onCommand(func(api *client.Client, c *commandRecord) error {
			_, err := api.SkipCommand(call(), c.id, client.Action{Reason: "the history says so"})
			c.skipped = c.skipped || !refused(err)
			if err == nil {
				c.skippedAt = time.Now()
			}
			return err
		})},
		{"replay-command {mark}", 1, onCommand(replayCommand)},
	},
	workers: func(_ *world, i *instance, m *mesh.Mesh) []func(context.Context) error {
		cfg := command.ExecutorConfig{DrainTimeout: 10 * time.Second, Backoff: mesh.Backoff{Cap: maxBackoff}}
		if !i.settings.keepsDefaults() {
			cfg.Timeout = handlerTimeout
			cfg.ClaimTimeout = 30 * time.Second
			cfg.RetryFor = 24 * time.Hour
		}
		x := command.NewExecutor(m, cfg)
		x.Handle(command.On("refunds", "refund", func(ctx context.Context, d command.Delivery[payload]) error {
			return i.perform(ctx, "executor", mesh.Delivery[payload]{Event: mesh.Event{ID: d.ID}, Data: d.Data}, nil)
		}))
		return []func(context.Context) error{x.Run}
	},
	repair: func(w *world) {
		for _, c := range *stateOf[commandRecords](w) {
			if shown, err := w.admin(w.databases[0]).GetCommand(call(), c.id); err == nil && shown.Status == client.CommandStatusFailed && shown.NextRetryAt.IsZero() {
				_ = replayCommand(w.admin(w.databases[0]), c) // the next round tries again
			}
		}
	},
	safety: func(w *world, f *facts) {
		for _, c := range *stateOf[commandRecords](w) {
			if !c.committed && len(f.runsOf("executor", c.mark)) > 0 {
				w.fail("unwanted", "executor", "it got %s, whose transaction has not committed", c.mark)
			}
			for _, r := range f.runsOf("executor", c.mark) {
				excused := w.hit(c.skippedAt.Add(-patience), r.began, r.process) || w.wipedBetween(w.began, r.began)
				if !c.skippedAt.IsZero() && w.checks("overruled", excused, c.mark) && r.began.After(c.skippedAt.Add(2*time.Second)) {
					w.fail("overruled", "executor", "%s was skipped at %s, and ran at %s", c.mark, w.clock(c.skippedAt), w.clock(r.began))
				}
			}
		}
	},
	atRest: checkCommands,
}

type commandRecord struct {
	mark, id           string
	outbox             *database
	committed, skipped bool
	limited, replayed  bool      // limited: its writer gave MaxAttempts
	skippedAt          time.Time // zero unless it is certainly skipped
}

type commandRecords []*commandRecord

func enqueue(w *world, l line) bool {
	c, list := &commandRecord{mark: l.target(), outbox: w.database(l.arg("in"))}, stateOf[commandRecords](w)
	*list = append(*list, c)
	p := newPayload(c.mark, "command", l.arg("script"))
	if p.Script == "bad" {
		p.Script = "poison"
	}
	limit := 0
	c.limited = l.arg("limit") != "none"
	if c.limited {
		limit = maxAttempts
	}
	return w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		written, err := command.Write(ctx, outbox.New(nil), tx, command.Command{
			Consumer: "refunds", Type: "refund", AggregateType: "order", AggregateID: p.Aggregate, IdempotencyKey: c.mark, TraceID: c.mark,
			Payload: must(json.Marshal(p)), MaxAttempts: limit,
		})
		c.id = written.Command.ID
		return err
	}, func() { c.committed = true })
}

func onCommand(act func(*client.Client, *commandRecord) error) func(*world, line) bool {
	return func(w *world, l line) bool {
		list := filter(*stateOf[commandRecords](w), func(c *commandRecord) bool { return c.mark == l.target() && c.committed })
		return len(list) > 0 && act(w.admin(w.databases[0]), list[0]) == nil
	}
}

func replayCommand(api *client.Client, c *commandRecord) error {
	c.skippedAt = time.Time{}
	c.replayed = true
	_, err := api.ReplayCommand(call(), c.id, client.ReplayAction{ResetRetries: true})
	return err
}

func (w *world) carriesSkippedCommand(row client.Event) bool {
	return row.Consumer == command.BridgeConsumer && slices.ContainsFunc(*stateOf[commandRecords](w), func(c *commandRecord) bool {
		return c.mark == row.TraceId && c.skipped
	})
}

// checkCommands: each committed command succeeds, and is shown as succeeded only then.
func checkCommands(w *world, f *facts) {
	for _, c := range filter(*stateOf[commandRecords](w), func(c *commandRecord) bool { return c.committed && !c.skipped }) {
		succeeded := slices.ContainsFunc(f.runsOf("executor", c.mark), func(r run) bool { return r.succeeded })
		shown, err := w.admin(w.databases[0]).GetCommand(call(), c.id)
		checkCommandAttempts(w, f, c, shown)
		waits := w.lacksRelay(c.outbox) || w.phase == healed && shown.Status == client.CommandStatusFailed
		excused := waits || w.skippedMark(c.mark) || succeeded && w.wipedSince(w.began)
		if w.checks("lost", excused, c.mark) && (!succeeded || shown.Status != client.CommandStatusSucceeded) {
			f.expect(w.stuckOr("lost"), "executor", "the command %s is %s (%v), and its handler has succeeded: %v", c.mark, shown.Status, err, succeeded)
		}
	}
}

// checkCommandAttempts: RetryFor keeps a command from being exhausted, unless its writer gave a limit.
func checkCommandAttempts(w *world, f *facts, c *commandRecord, shown client.CommandDetail) {
	if shown.Status != client.CommandStatusFailed || c.replayed || !w.checks("attempts", false, c.mark) {
		return
	}
	exhausted := shown.NextRetryAt.IsZero()
	if c.limited && !exhausted && shown.RetryCount >= maxAttempts {
		w.fail("attempts", "executor", "the command %s is retried after %d failures, against its limit", c.mark, shown.RetryCount)
	}
	runs := f.runsOf("executor", c.mark)
	retriable := len(runs) > 0 && runs[0].Script != "poison" && runs[len(runs)-1].began.Sub(runs[0].began) < defaultRetryFor
	if !c.limited && exhausted && retriable && shown.ErrorCode != mesh.CodeCrashLoop {
		w.fail("attempts", "executor", "the command %s is exhausted within RetryFor: %s", c.mark, shown.ErrorMessage)
	}
}
