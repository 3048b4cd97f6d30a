package mesh

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/roster"
)

// Settings are those of a [Subscription] that its durable keeps. A zero field leaves the setting as it is.
type Settings struct {
	AckWait time.Duration
	Ordered *bool
}

func setCommand(s Settings, subscription string) string {
	command := "jetmesh subs set " + subscription
	if s.AckWait != 0 {
		command += " --ack-wait " + s.AckWait.String()
	}
	if s.Ordered != nil {
		command += fmt.Sprintf(" --ordered=%t", *s.Ordered)
	}
	return command
}

// SetSubscription changes the settings of a subscription while it runs: its processes drain, for at most wait (default 2 min), and go
// on with the new ones. Its place stays. It returns a [ChangeError] while a process of an older release runs the subscription, and
// where it would take the order from a process whose code asks for it. It needs the admin role, and may be run again after an error.
func (m *Mesh) SetSubscription(ctx context.Context, name string, to Settings, wait time.Duration) error {
	switch {
	case to == Settings{}:
		return fieldErrorf("settings", "are empty: set AckWait or Ordered")
	case to.AckWait != 0 && (to.AckWait < time.Second || to.AckWait > maxWait):
		return fieldErrorf("ackWait", "must be between 1s and 1000h, not %s", to.AckWait)
	case wait < 0:
		return fieldErrorf("wait", "must be positive, not %s", wait)
	}
	return m.changing(ctx, setCommand(to, name), func(ctx context.Context, j *journal) error {
		s, err := m.Subscription(ctx, name)
		if err != nil {
			return err
		}
		if s.Durable == nil {
			return refuseChange("subscription %s has no durable: the next process makes one with the settings of its code", name)
		}
		if to.Ordered != nil && !*to.Ordered {
			if err := m.checkNobodyNeedsOrder(ctx, name); err != nil {
				return err
			}
		}
		if err := m.halt(ctx, j, s); err != nil {
			return err
		}
		info, err := m.awaitStopped(ctx, s.Durable, cmp.Or(wait, defaultStopWait), false)
		if err != nil {
			return err
		}
		cfg, ordered := info.Config, *cmp.Or(to.Ordered, &s.Durable.Ordered)
		cfg.AckWait = cmp.Or(to.AckWait, cfg.AckWait)
		if delete(cfg.Metadata, metaOrdered); ordered {
			cfg.Metadata[metaOrdered] = "true"
		}
		if _, err := m.js.UpdateConsumer(ctx, m.Names.EventsStream(), cfg); err != nil {
			return fmt.Errorf("mesh: change durable %s: %w", cfg.Durable, err)
		}
		_, err = kv.Change(ctx, m.checkpoints.Bucket, cfg.Durable, func(f *Checkpoint, found bool) bool { f.Ordered = ordered; return found })
		return err
	})
}

func (m *Mesh) checkNobodyNeedsOrder(ctx context.Context, subscription string) error {
	processes, err := m.processes(ctx)
	for _, p := range processes {
		if s := p.Subscription(subscription); s != nil && s.Ordered {
			return refuseChange("the code of process %s sets Ordered for subscription %s: deploy it without Ordered first (a killed process counts for %s)",
				p.Instance, subscription, roster.Lost)
		}
	}
	return err
}
