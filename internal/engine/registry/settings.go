package registry

import (
	"cmp"
	"context"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// SetCommand is the command line that gives a subscription these settings.
func SetCommand(s mesh.Settings, subscription string) string {
	command := "jetmesh subs set " + subscription
	if s.AckWait != 0 {
		command += " --ack-wait " + s.AckWait.String()
	}
	if s.Ordered != nil && *s.Ordered {
		command += " --ordered"
	} else if s.Ordered != nil {
		command += " --unordered"
	}
	return command
}

// SetSubscription changes the settings of a subscription while it runs. outbox.Operator.SetSubscription has the full
// contract.
func (reg *Registry) SetSubscription(ctx context.Context, name string, to mesh.Settings, wait time.Duration) error {
	switch {
	case to == mesh.Settings{}:
		return check.Errorf("settings", "are empty: set AckWait or Ordered")
	case to.AckWait != 0 && (to.AckWait < time.Second || to.AckWait > bounds.MaxWait):
		return check.Errorf("ackWait", "must be between 1s and 1000h, not %s", to.AckWait)
	case wait < 0:
		return check.Errorf("wait", "must be positive, not %s", wait)
	}
	return reg.runChange(ctx, SetCommand(to, name), func(ctx context.Context, j *changeJournal) error {
		s, err := reg.Subscription(ctx, name)
		if err != nil {
			return err
		}
		if s.Durable == nil {
			return refuseChange("subscriber %s has no durable: the next process makes one with the settings of its code", name)
		}
		if err := reg.halt(ctx, j, s); err != nil {
			return err
		}
		info, err := reg.awaitStopped(ctx, s.Durable, cmp.Or(wait, defaultStopWait), false)
		if err != nil {
			return err
		}
		cfg := info.Config
		cfg.AckWait = cmp.Or(to.AckWait, cfg.AckWait)
		order := OrderOf(cfg)
		if to.Ordered != nil {
			order = Order{Ordered: *to.Ordered, Set: true}
		}
		_, err = reg.ChangeOrder(ctx, cfg, order)
		return err
	})
}
