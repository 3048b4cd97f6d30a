package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A rebuildRecord identifies a consumer's latest rebuild. The package comment calls it the note. It is stored in NATS,
// so its JSON must stay compatible.
type rebuildRecord struct {
	From        string    `json:"from"`
	Start       time.Time `json:"start,omitzero"`
	Run         int       `json:"run"`
	PausedUntil time.Time `json:"pausedUntil"`
}

func (o Operator) pauseAndRebuild(ctx context.Context, result *Rebuilt, owner meshtype.Durable, from mesh.From, opts RebuildOptions, deadline time.Time) error {
	uncopied, err := o.uncopiedWarning(ctx, result)
	if err != nil {
		return err
	}
	note, err := o.beginRebuild(ctx, result, owner, from, opts)
	if busy := (*registry.BusyError)(nil); errors.As(err, &busy) {
		return fmt.Errorf("%w: %s", ErrUnfinished, busy.Reason)
	}
	if err != nil {
		return err
	}
	result.Run, result.Start = note.Run, note.Start
	err = outlastOutage(ctx, deadline, func() error { return o.finishRebuild(ctx, result, owner, deadline) })
	result.Warnings = append(uncopied, result.Warnings...)
	if bus.Unreachable(err) && ctx.Err() == nil {
		return fmt.Errorf("%w: NATS does not answer (%v)", ErrUnfinished, err)
	}
	return err
}

// finishRebuild fills in the warnings, and waits until the read model may be emptied.
func (o Operator) finishRebuild(ctx context.Context, result *Rebuilt, owner meshtype.Durable, deadline time.Time) (err error) {
	if result.Warnings, err = o.repeatWarnings(ctx, result, owner); err != nil {
		return err
	}
	processes, err := engine.Of(o.Mesh).Registry.Processes(ctx)
	if err != nil {
		return err
	}
	// This is no refusal, because a deploy during the pause can still mend it.
	if fault := roster.CheckRefill(processes, result.Subscription, result.Consumer, result.Types, o.Mesh.Now()); fault != nil {
		result.Warnings = append(result.Warnings, "Do not empty the read model while "+fault.Error()+".")
	}
	runs := slices.ContainsFunc(processes, func(p roster.Process) bool { return p.Subscription(result.Subscription) != nil })
	if runs && roster.CheckReadModel(processes, result.Subscription, result.Consumer) == nil {
		result.Warnings = append(result.Warnings, "Its OnReset was not called. To let that empty the read model, repeat this with `--reset --force` before you resume.")
	}
	if err := o.awaitOutboxes(ctx, result, deadline); err != nil {
		return err
	}
	owner, err = o.owner(ctx, result.Consumer)
	if err == nil && !owner.Paused {
		err = &mesh.ChangeError{Reason: "subscriber " + owner.Subscription + " was resumed during the rebuild: run it again"}
	}
	return err
}

// beginRebuild stops the handlers and increments the subscriber's run number, unless an earlier call has done that.
func (o Operator) beginRebuild(ctx context.Context, result *Rebuilt, owner meshtype.Durable, from mesh.From, opts RebuildOptions) (note rebuildRecord, err error) {
	consumer := result.Consumer
	reg := engine.Of(o.Mesh).Registry
	wanted := rebuildRecord{From: formatFromFlag(from, result.Start), Start: result.Start}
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
		if err := o.assessPurges(ctx, result, opts.Force); err != nil {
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

// assessPurges fills in the result's Purged. It returns [ErrPurged] if events after the start were purged and force is
// false.
func (o Operator) assessPurges(ctx context.Context, result *Rebuilt, force bool) error {
	reports, err := o.store().NamedReports(ctx)
	if err != nil {
		return err
	}
	if len(reports) == 0 {
		return errNoReports
	}
	result.Purged = purgesSince(result.Start, reports, result.Types...)
	if len(result.Purged) == 0 || force {
		return nil
	}
	var texts []string
	for _, p := range result.Purged {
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
func (o Operator) awaitOutboxes(ctx context.Context, result *Rebuilt, deadline time.Time) error {
	for {
		reports, err := o.store().NamedReports(ctx)
		if err != nil {
			return err
		}
		var behind []subscribers.Report
		var names []string
		for _, r := range reports {
			if r.Consumers[result.Consumer].Run < result.Run {
				behind = append(behind, r)
				names = append(names, r.Name+" ("+r.Source+")")
			}
		}
		result.Purged = purgesSince(result.Start, reports, result.Types...)
		if len(behind) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			if result.Waiting, err = o.outboxes(ctx, behind); err != nil {
				return err
			}
			return fmt.Errorf("%w: no answer from outbox %s. Each needs an active relay; "+
				"if one is gone for good, run `jetmesh outbox forget`", ErrUnfinished, joinFirstFew(names, ", "))
		}
		if err := retry.Sleep(ctx, reportPollInterval); err != nil {
			return err
		}
	}
}
