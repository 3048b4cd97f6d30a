package topics

import (
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A rebuildRecord identifies a consumer's latest rebuild; see the package's comment. It is stored; keep its JSON.
type rebuildRecord struct {
	From        string    `json:"from"`
	Start       time.Time `json:"start,omitzero"`
	Run         int       `json:"run"`
	PausedUntil time.Time `json:"pausedUntil"`
}

func (o Operator) pauseAndRebuild(ctx context.Context, done *Rebuilt, owner mesh.Durable, from mesh.From, opts RebuildOptions, deadline time.Time) error {
	uncopied, err := o.uncopiedWarning(ctx, done)
	if err != nil {
		return err
	}
	note, err := o.beginRebuild(ctx, done, owner, from, opts)
	if busy := (*registry.BusyError)(nil); errors.As(err, &busy) {
		return fmt.Errorf("%w: %s", ErrUnfinished, busy.Reason)
	}
	if err != nil {
		return err
	}
	done.Run, done.Start = note.Run, note.Start
	if done.Warnings, err = o.repeatWarnings(ctx, done, owner); err != nil {
		return err
	}
	done.Warnings = append(uncopied, done.Warnings...)
	if err := o.awaitOutboxes(ctx, done, deadline); err != nil {
		return err
	}
	owner, err = o.owner(ctx, done.Consumer)
	if err == nil && !owner.Paused {
		err = &mesh.ChangeError{Reason: "subscription " + owner.Subscription + " was resumed during the rebuild: run it again"}
	}
	return err
}

// beginRebuild stops the handlers and increments the subscriber's run number, unless an earlier call has done that.
func (o Operator) beginRebuild(ctx context.Context, done *Rebuilt, owner mesh.Durable, from mesh.From, opts RebuildOptions) (note rebuildRecord, err error) {
	consumer, reg := done.Consumer, meshaccess.Engine(o.Mesh).Registry
	wanted := rebuildRecord{From: formatFromFlag(from, done.Start), Start: done.Start}
	command := "jetmesh topics rebuild " + consumer + " --from " + wanted.From
	if _, _, err := reg.Checkpoints.Load(ctx, floors.Rebuild.Key(consumer), &note); err != nil {
		return note, err
	}
	interrupted, err := reg.UnfinishedChange(ctx)
	if err != nil {
		return note, err
	}
	if interrupted != command {
		if note.From == wanted.From && owner.Paused && owner.PausedUntil.Equal(note.PausedUntil) {
			return note, o.raiseRun(ctx, consumer, note)
		}
		if err := o.checkHistory(ctx, done, opts.Force); err != nil {
			return note, err
		}
	}
	drain := registry.Drain{Command: command, Subscription: owner.Subscription, Wait: opts.Wait, PausedUntil: note.PausedUntil}
	err = reg.Drain(ctx, drain, func(ctx context.Context, pausedUntil time.Time) (err error) {
		if note.From != wanted.From || !note.PausedUntil.Equal(pausedUntil) {
			note = wanted
			note.PausedUntil = pausedUntil
			if note.Run, err = o.nextRun(ctx, consumer); err != nil {
				return err
			}
			if err := reg.Checkpoints.Set(ctx, floors.Rebuild.Key(consumer), note); err != nil {
				return err
			}
		}
		return o.raiseRun(ctx, consumer, note)
	})
	return note, err
}

func (o Operator) checkHistory(ctx context.Context, done *Rebuilt, force bool) error {
	reports, err := o.store().NamedReports(ctx)
	if err != nil {
		return err
	}
	if len(reports) == 0 {
		return errNoReports
	}
	done.Purged = purgesSince(done.Start, reports, done.Types...)
	if len(done.Purged) == 0 || force {
		return nil
	}
	var texts []string
	for _, p := range done.Purged {
		texts = append(texts, p.String())
	}
	return fmt.Errorf("%w: %s. Nothing was changed: choose a later start, or force the rebuild", ErrPurged, joinFirstFew(texts, "; "))
}

// raiseRun stores a rebuild's run number and start in the subscriber, in one write, unless it already has that run.
func (o Operator) raiseRun(ctx context.Context, consumer string, note rebuildRecord) error {
	_, err := o.store().Update(ctx, []string{consumer}, func(s *subscribers.Subscriber) bool {
		if s.Run >= note.Run {
			return false
		}
		s.Restart(note.Run, note.Start, o.Mesh.Now())
		s.Marks.Merge(subscribers.Marks{Paused: note.Run, PausedAt: o.Mesh.Now().UTC()})
		return true
	})
	return err
}

// awaitOutboxes waits until every outbox reports that it has applied the rebuild.
func (o Operator) awaitOutboxes(ctx context.Context, done *Rebuilt, deadline time.Time) error {
	for {
		reports, err := o.store().NamedReports(ctx)
		if err != nil {
			return err
		}
		var behind []subscribers.Report
		var names []string
		for _, r := range reports {
			if r.Consumers[done.Consumer].Run < done.Run {
				behind = append(behind, r)
				names = append(names, r.Name+" ("+r.Source+")")
			}
		}
		done.Purged = purgesSince(done.Start, reports, done.Types...)
		if len(behind) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			if done.Waiting, err = o.outboxes(ctx, behind); err != nil {
				return err
			}
			return fmt.Errorf("%w: no answer from outbox %s. Each needs an active relay of 0.4 or newer; "+
				"if one is gone for good, run `jetmesh outbox forget`", ErrUnfinished, joinFirstFew(names, ", "))
		}
		if err := retry.Sleep(ctx, reportPollInterval); err != nil {
			return err
		}
	}
}
