package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A changeJournal records the progress of a change to running subscriptions, so that the same command can resume after
// a failure. A change has three stages:
//
//   - stop: pause the durables, drain the processes and make a plan. An error here undoes everything.
//   - apply: replace the durables, using only the journal.
//   - resume: restart the processes and the durables.
type changeJournal struct {
	Command string               `json:"command"`
	Pauses  map[string]time.Time `json:"pauses"`          // by subscription: the operator's pause, to restore afterwards
	Plan    *movePlan            `json:"plan,omitempty"`  // set at the end of the stop stage
	Inbox   string               `json:"inbox,omitempty"` // the inbox that a move copies to; see [MoveStore.Target]
	Applied bool                 `json:"applied,omitempty"`
}

const (
	lockTTL      = 15 * time.Second // a lock that is not renewed for this long may be taken over
	pollInterval = 100 * time.Millisecond
	// defaultStopWait is longer than the default DrainTimeout and AckWait.
	defaultStopWait = 2 * time.Minute
)

func refuseChange(format string, args ...any) error {
	return &mesh.ChangeError{Reason: fmt.Sprintf(format, args...)}
}

func unfinishedError(command string) error {
	return refuseChange("`%s` has not finished: wait for it, or run it again", command)
}

// UnfinishedChange is the command that is changing subscriptions, or was interrupted while it did; "" if there is none.
func (reg *Registry) UnfinishedChange(ctx context.Context) (command string, err error) {
	var j changeJournal
	_, _, err = reg.Checkpoints.Load(ctx, floors.ChangeJournal, &j)
	return j.Command, err
}

// RefuseMoving returns a [mesh.ChangeError] while a move replaces the durable of a consumer's owner. The consumer
// seems to have no owner then, but its messages will be delivered.
func (reg *Registry) RefuseMoving(ctx context.Context, consumer string) error {
	var j changeJournal
	if _, _, err := reg.Checkpoints.Load(ctx, floors.ChangeJournal, &j); err != nil || j.Plan == nil {
		return err
	}
	if _, moving := j.Plan.Handled[consumer]; moving {
		return unfinishedError(j.Command)
	}
	return nil
}

// refuseChanging refuses a subscription that a command has stopped, from the command's first write to its last.
func (reg *Registry) refuseChanging(ctx context.Context, subscription string) error {
	var j changeJournal
	_, _, err := reg.Checkpoints.Load(ctx, floors.ChangeJournal, &j)
	if _, stopped := j.Pauses[subscription]; stopped {
		return unfinishedError(j.Command)
	}
	return err
}

// runChange calls do while holding the mesh's change lock. It passes the journal that an interrupted run of the same
// command left, or a new one.
func (reg *Registry) runChange(ctx context.Context, command string, do func(context.Context, *changeJournal) error) error {
	if err := reg.checkAdmin(ctx); err != nil {
		return err
	}
	ctx, unlock, err := reg.lockChanges(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	j := &changeJournal{Command: command, Pauses: map[string]time.Time{}}
	if _, _, err := reg.Checkpoints.Load(ctx, floors.ChangeJournal, j); err != nil {
		return err
	}
	if j.Command != command {
		return unfinishedError(j.Command)
	}
	err = do(ctx, j)
	if errors.Is(context.Cause(ctx), errLockLost) {
		return errLockLost
	}
	if err == nil || j.Plan == nil {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockTTL)
		defer cancel()
		resuming := reg.resume(ending, j)
		if resuming == nil {
			return err
		}
		err = errors.Join(err, resuming)
	}
	return fmt.Errorf("%w; the subscribers stay paused until you run `%s` again", err, command)
}

// checkAdmin fails early if the user lacks the purge permissions that the last stages need. It purges an unused
// subject.
func (reg *Registry) checkAdmin(ctx context.Context) error {
	for _, stream := range []string{reg.bus.Names.EventsStream(), reg.ledger.Stream, reg.Checkpoints.Stream} {
		if err := kv.Purge(ctx, reg.bus.JS, stream, kv.Version{Subject: "nothing", Revision: 1}); err != nil {
			if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
				return denied
			}
			return err
		}
	}
	return nil
}

var errLockLost = errors.New("mesh: the command has lost its lock in NATS: run it again")

// lockChanges returns a context that ends when the lock is lost.
func (reg *Registry) lockChanges(ctx context.Context) (context.Context, func(), error) {
	me := uuid.NewString()
	var first uint64
	for {
		revision, held, err := reg.Checkpoints.Load(ctx, floors.ChangeLock, new(string))
		if err != nil {
			return nil, nil, err
		}
		if !held || reg.lockUnchangedFor(revision) > lockTTL {
			if err = reg.Checkpoints.Save(ctx, floors.ChangeLock, me, revision); err == nil {
				break
			}
		}
		if errors.Is(err, mesh.ErrConflict) || first != 0 && revision != first {
			return nil, nil, refuseChange("another command is changing subscribers: wait until it has ended")
		}
		if err = errors.Join(err, sleep(ctx, pollInterval)); err != nil {
			return nil, nil, err
		}
		first = revision
	}
	ctx, lose := context.WithCancelCause(ctx)
	expiry := time.AfterFunc(lockTTL*2/3, func() { lose(errLockLost) })
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for sleep(ctx, time.Second) == nil {
			holder, err := kv.Change(ctx, reg.Checkpoints.Bucket, floors.ChangeLock, func(holder *string, _ bool) bool { return *holder == me })
			if err == nil && holder == me {
				expiry.Reset(lockTTL * 2 / 3)
			}
		}
	})
	return ctx, func() {
		lose(nil)
		renewing.Wait()
		expiry.Stop()
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), natsconn.PublishTimeout)
		defer cancel()
		_ = kv.DeleteUnless(ending, reg.Checkpoints.Bucket, floors.ChangeLock, func(holder string) bool { return holder != me }) // on failure the lock expires
	}, nil
}

// WhileLocked calls do while it holds the mesh's change lock. It waits for the lock.
func (reg *Registry) WhileLocked(ctx context.Context, do func(context.Context) error) error {
	for {
		locked, unlock, err := reg.lockChanges(ctx)
		if err == nil {
			defer unlock()
			return do(locked)
		}
		if !errors.As(err, new(*mesh.ChangeError)) {
			return err
		}
	}
}

// A lockSighting is when this process first saw a revision of the lock.
type lockSighting struct {
	revision uint64
	at       time.Time
}

// lockUnchangedFor counts across calls, because one request to the admin API ends sooner than a dead holder's lock.
func (reg *Registry) lockUnchangedFor(revision uint64) time.Duration {
	if seen := reg.lockSeen.Load(); seen != nil && seen.revision == revision {
		return time.Since(seen.at)
	}
	reg.lockSeen.Store(&lockSighting{revision, time.Now()})
	return 0
}

// halt pauses a subscription's durable, if it has one, and tells its processes to stop.
func (reg *Registry) halt(ctx context.Context, j *changeJournal, s meshtype.SubscriptionState) error {
	if _, noted := j.Pauses[s.Name]; !noted {
		j.Pauses[s.Name] = time.Time{}
		if s.Durable != nil {
			j.Pauses[s.Name] = s.Durable.PausedUntil
		}
	}
	if err := reg.Checkpoints.Set(ctx, floors.ChangeJournal, j); err != nil {
		return err
	}
	if s.Durable != nil {
		if _, err := reg.setPause(ctx, s.Name, reg.bus.Now().Add(meshtype.MaxPause).UTC(), ""); err != nil {
			return err
		}
	}
	_, err := reg.assign(ctx, s.Name, func(a *Assignment) { a.Command = j.Command })
	return err
}

func (reg *Registry) resume(ctx context.Context, j *changeJournal) error {
	for name, until := range j.Pauses {
		if _, err := reg.assign(ctx, name, func(a *Assignment) { a.Command = "" }); err != nil {
			return err
		}
		if _, err := reg.setPause(ctx, name, until, ""); err != nil && !errors.Is(err, mesh.ErrNoSubscription) {
			return err
		}
		if _, err := reg.bus.JS.PurgeSubject(ctx, reg.Checkpoints.Stream, reg.Checkpoints.Subject(reportKey(name, "*"))); err != nil {
			return err
		}
	}
	return reg.Checkpoints.Delete(ctx, floors.ChangeJournal)
}

// awaitStopped waits until no process is working on a halted subscription, and returns its durable's state. With
// idleSuffices it also accepts processes that still pull but hold no message.
func (reg *Registry) awaitStopped(ctx context.Context, d *meshtype.Durable, wait time.Duration, idleSuffices bool) (*jetstream.ConsumerInfo, error) {
	const idlePollsNeeded = 5 // one poll could fall between two pull requests
	idlePolls, unacked := 0, 0
	for began := time.Now(); ; {
		info, err := reg.DurableInfo(ctx, d.Name)
		if err != nil {
			return nil, err
		}
		if !info.Paused {
			return nil, refuseChange("somebody has resumed subscriber %s: run the command again", d.Subscription)
		}
		if idleSuffices && info.NumAckPending == 0 {
			return info, nil
		}
		// After AckWait without a reply, treat a process as dead, as the server does.
		busy, err := reg.stillRunning(ctx, d.Subscription, time.Since(began) < max(info.Config.AckWait, lockTTL))
		if err != nil {
			return nil, err
		}
		idlePolls++
		if len(busy) > 0 || info.NumWaiting > 0 || info.NumAckPending != unacked {
			idlePolls = 0
			unacked = info.NumAckPending
		}
		switch late := time.Since(began) > wait; {
		case idlePolls == idlePollsNeeded:
			return info, nil
		case late && len(busy) > 0:
			return nil, refuseChange("after %s subscriber %s still runs in %s: nothing was changed; wait longer, or stop these processes",
				wait, d.Subscription, bounds.Clip(strings.Join(busy, ", "), 500))
		case late && info.NumWaiting > 0:
			return nil, refuseChange("an unlisted process still pulls for subscriber %s: nothing was changed; stop it, then try again", d.Subscription)
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

// stillRunning lists the processes of a halted subscription whose handlers are still running. With silentToo it
// includes those that have not reported.
func (reg *Registry) stillRunning(ctx context.Context, subscription string, silentToo bool) ([]string, error) {
	a, err := reg.Assignment(ctx, subscription)
	if err != nil {
		return nil, err
	}
	processes, err := reg.Processes(ctx)
	if err != nil {
		return nil, err
	}
	running := map[string]bool{}
	for _, p := range processes {
		if p.Subscription(subscription) != nil {
			running[p.Instance] = silentToo
		}
	}
	err = reg.Checkpoints.All(ctx, reportKey(subscription, "*"), func(_ string, data []byte, _ uint64) {
		var r StopReport
		if json.Unmarshal(data, &r) == nil && r.Assignment == a.ID {
			_, listed := running[r.Instance]
			running[r.Instance] = listed && !r.Stopped
		}
	})
	maps.DeleteFunc(running, func(_ string, runs bool) bool { return !runs })
	return slices.Sorted(maps.Keys(running)), err
}

// sleep waits for d. If ctx ends first, it returns the cause.
func sleep(ctx context.Context, d time.Duration) error {
	if retry.Sleep(ctx, d) != nil {
		return context.Cause(ctx)
	}
	return nil
}
