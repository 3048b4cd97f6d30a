package registry

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh/meshtype"
)

// SetCommand is the command line that gives a subscription these settings.
func SetCommand(s meshtype.Settings, subscription string) string {
	command := "jetmesh subs set " + subscription
	if s.AckWait != 0 {
		command += " --ack-wait " + s.AckWait.String()
	}
	if s.Ordered != nil {
		command += fmt.Sprintf(" --ordered=%t", *s.Ordered)
	}
	return command
}

// SetSubscription changes the settings of a subscription while it runs. mesh.Mesh.SetSubscription has the full
// contract.
func (reg *Registry) SetSubscription(ctx context.Context, name string, to meshtype.Settings, wait time.Duration) error {
	switch {
	case to == meshtype.Settings{}:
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
		if to.Ordered != nil && !*to.Ordered {
			if err := reg.checkOrderNotRequired(ctx, name); err != nil {
				return err
			}
		}
		ordered := *cmp.Or(to.Ordered, &s.Durable.Ordered)
		if err := reg.halt(ctx, j, s); err != nil {
			return err
		}
		info, err := reg.awaitStopped(ctx, s.Durable, cmp.Or(wait, defaultStopWait), false)
		if err != nil {
			return err
		}
		cfg := info.Config
		cfg.AckWait = cmp.Or(to.AckWait, cfg.AckWait)
		delete(cfg.Metadata, MetaOrdered)
		if ordered {
			cfg.Metadata[MetaOrdered] = "true"
		} else {
			delete(cfg.Metadata, metaHeldBefore)
		}
		if _, err := reg.bus.JS.UpdateConsumer(ctx, reg.bus.Names.EventsStream(), cfg); err != nil {
			return fmt.Errorf("mesh: change durable %s: %w", cfg.Durable, err)
		}
		_, err = kv.Change(ctx, reg.Checkpoints.Bucket, cfg.Durable, func(f *meshtype.Checkpoint, found bool) bool {
			f.Ordered = ordered
			return found
		})
		return err
	})
}

func (reg *Registry) checkOrderNotRequired(ctx context.Context, subscription string) error {
	processes, err := reg.Processes(ctx)
	for _, p := range processes {
		if s := p.Subscription(subscription); s != nil && s.Ordered {
			return refuseChange("the code of process %s sets Ordered for subscriber %s: deploy it without Ordered first (a killed process counts for %s)",
				p.Instance, subscription, roster.StaleAfter)
		}
	}
	return err
}
