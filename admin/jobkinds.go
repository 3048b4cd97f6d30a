package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A jobKind is the operation that a job applies to its targets. Exactly one field is set.
type jobKind struct{ event, command, letter string }

const (
	replayLetter  = "replay"
	discardLetter = "discard"
)

var jobKinds = map[client.JobKind]jobKind{
	client.ReplayEvents:       {event: outbox.OpReplay},
	client.SkipEvents:         {event: outbox.OpSkip},
	client.FailEvents:         {event: outbox.OpFail},
	client.DispatchEvents:     {event: outbox.OpDispatch},
	client.ReplayCommands:     {command: command.OpReplay},
	client.SkipCommands:       {command: command.OpSkip},
	client.FailCommands:       {command: command.OpFail},
	client.SucceedCommands:    {command: command.OpSucceed},
	client.ReplayDeadLetters:  {letter: replayLetter},
	client.DiscardDeadLetters: {letter: discardLetter},
}

// needsOutbox reports whether a kind of job reads or changes rows. The other kinds work in NATS alone, so any server may run them.
func needsOutbox(kind string) bool {
	k := jobKinds[client.JobKind(kind)]
	return k.command == "" && k.letter != discardLetter
}

// atOnce bounds the requests to NATS of one job or list that are under way.
const atOnce = 16

// each calls fn for each place of a list, some at once.
func each(n int, fn func(i int) error) error {
	var doing errgroup.Group
	doing.SetLimit(atOnce)
	for i := range n {
		doing.Go(func() error { return fn(i) })
	}
	return doing.Wait()
}

// do processes targets and returns an error, or nil, for each. A target that this job already processed is no error.
func (j *Jobs) do(ctx context.Context, doc job, targets []target) []error {
	errs := make([]error, len(targets))
	var places []int // indexes of the targets that the token may act on
	for i, t := range targets {
		if errs[i] = t.withheld(); errs[i] == nil {
			places = append(places, i)
		}
	}
	kind := jobKinds[client.JobKind(doc.Kind)]
	a := outbox.Action{By: doc.By, Reason: doc.Reason, ID: doc.ID, ResetRetries: doc.ResetRetries, ErrorCode: doc.ErrorCode, ErrorMessage: doc.ErrorMessage}
	switch {
	case doc.Kind == string(client.ReplayWebhooks):
		return j.redeliver(ctx, doc, targets, a)
	case kind.event != "":
		list := make([]outbox.Target, len(places))
		for i, at := range places {
			list[i] = targets[at].event()
		}
		for i, r := range j.operator.DecideMany(ctx, kind.event, list, a) {
			errs[places[i]] = r.Err
		}
	case kind.command != "":
		list := make([]command.Target, len(places))
		for i, at := range places {
			list[i] = command.Target{ID: targets[at].ID, Status: targets[at].Status}
		}
		for i, err := range j.commands.DecideMany(ctx, kind.command, list, command.Action{
			By: doc.By, Reason: doc.Reason, ID: doc.ID, ResetRetries: doc.ResetRetries, ErrorCode: doc.ErrorCode, ErrorMessage: doc.ErrorMessage,
		}) {
			errs[places[i]] = err
		}
	default:
		_ = each(len(places), func(i int) error { // the errors stand in errs
			t := targets[places[i]]
			if kind.letter == discardLetter {
				errs[places[i]] = j.bucket.Mesh.DiscardDeadLetter(ctx, t.Seq)
			} else {
				errs[places[i]] = j.unlessHopeless(ctx, doc, t, j.replayDead(ctx, t, a))
			}
			return nil
		})
	}
	return errs
}

func (t target) event() outbox.Target { return outbox.Target{ID: t.ID, Generation: t.Generation} }

// withheld refuses a target that the job's token may not act on.
func (t target) withheld() error {
	if t.Withheld == "" {
		return nil
	}
	return lacks(t.Withheld)
}

// replayDead replays a dead letter. A missing letter was replayed by this job if its record says so.
func (j *Jobs) replayDead(ctx context.Context, t target, a outbox.Action) error {
	_, err := j.operator.ReplayDead(ctx, t.Seq, a)
	if !errors.Is(err, mesh.ErrNoDeadLetter) || t.Subscription == "" {
		return err
	}
	rec, _, recErr := j.bucket.Mesh.Record(ctx, t.Subscription, t.ID)
	if recErr != nil {
		return recErr
	}
	if rec != nil && rec.DecisionID == a.ID {
		return nil
	}
	return err
}

// refusals says which targets would be refused now, and why.
func (s *service) refusals(ctx context.Context, of string, targets []target) ([]error, error) {
	errs := make([]error, len(targets))
	switch kind := jobKinds[client.JobKind(of)]; {
	case of == string(client.ReplayWebhooks): // takes an event in any state
	case kind.event != "":
		list := make([]outbox.Target, len(targets))
		for i, t := range targets {
			list[i] = t.event()
		}
		var err error
		if errs, err = s.Operator.RefusalsOf(ctx, kind.event, list); err != nil {
			return nil, err
		}
	case kind.command != "":
		for i, t := range targets {
			switch {
			case t.Status == "":
				errs[i] = command.ErrNotFound
			case !command.Allows(kind.command, t.Status):
				errs[i] = &command.StateError{Op: kind.command, CommandID: t.ID, Status: t.Status}
			}
		}
	default:
		err := each(len(targets), func(i int) error {
			t := targets[i]
			if t.ID == "" {
				errs[i] = mesh.ErrNoDeadLetter
				return nil
			}
			if kind.letter == discardLetter {
				return nil
			}
			rec, _, err := s.Mesh.Record(ctx, t.Subscription, t.ID)
			if rec != nil && rec.Status != mesh.RecordFailed && rec.Status != mesh.RecordSkipped {
				errs[i] = &outbox.StateError{Op: outbox.OpReplay, EventID: t.ID, Status: rec.Status}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for i, t := range targets {
		if err := t.withheld(); err != nil {
			errs[i] = err
		}
	}
	return errs, nil
}

// isRefusal reports whether an error is final for its target.
func isRefusal(err error) bool {
	denied := (*problem)(nil)
	return outbox.Refused(err) || command.Refused(err) || errors.Is(err, mesh.ErrNoDeadLetter) || errors.As(err, &denied) && denied.Status == 403
}

// refuse notes a refusal beside those of the same reason.
func (c *jobChunkDoc) refuse(t target, err error) {
	p, id := problemOf(err), refusedID(t)
	r := refusal{Code: p.Code, Status: p.CurrentStatus, Detail: strings.ReplaceAll(p.Detail, id, "$id")}
	for i := range c.Refused {
		if o := &c.Refused[i]; o.Code == r.Code && o.Status == r.Status && o.Detail == r.Detail {
			o.IDs = append(o.IDs, id)
			return
		}
	}
	r.IDs = []string{id}
	c.Refused = append(c.Refused, r)
}

// refusedID is a target's id as the caller gave it.
func refusedID(t target) string {
	if t.Seq > 0 {
		return strconv.FormatUint(t.Seq, 10)
	}
	return t.ID
}

// A selection yields targets, the oldest first and each once.
type selection = func(take func(target) error) error

// fixedSelection is a selection that was made already.
func fixedSelection(targets []target) selection {
	return func(take func(target) error) error {
		for _, t := range targets {
			if err := take(t); err != nil {
				return err
			}
		}
		return nil
	}
}

// once is a list in which nothing stands twice, in its order.
func once[T comparable](list []T) []T {
	seen := make(map[T]bool, len(list))
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool {
		twice := seen[v]
		seen[v] = true
		return twice
	})
}

// selectEvents yields the events that a request for an operation means.
func (s *service) selectEvents(ctx context.Context, op string, ids []string, f *client.EventFilter) (selection, error) {
	may := mayDecide(ctx)
	of := func(c outbox.Selected) target {
		return target{ID: c.ID, Generation: c.Generation, Withheld: may(c.Consumer)}
	}
	if f == nil {
		list, err := s.Operator.SelectIDs(ctx, once(ids))
		if err != nil {
			return nil, err
		}
		slices.SortStableFunc(list, func(a, b outbox.Selected) int { return older(a.Seq, b.Seq) })
		targets := make([]target, len(list))
		for i, c := range list {
			targets[i] = of(c)
		}
		return fixedSelection(targets), nil
	}
	if err := maySearch(ctx, f.ErrorText, viewEvents); err != nil {
		return nil, err
	}
	query := outbox.Query{
		Statuses: f.Status, Consumers: f.Consumer, Types: f.EventType, AggregateTypes: f.AggregateType, AggregateID: f.AggregateId,
		IdempotencyKey: f.IdempotencyKey, TraceID: f.TraceId, CreatedFrom: f.CreatedFrom, CreatedTo: f.CreatedTo,
		ErrorCodes: f.ErrorCode, Fingerprints: f.Fingerprint, Exhausted: f.Exhausted, FailedFrom: f.FailedFrom,
		Variants: f.Variant, ErrorText: f.ErrorText, Unsearched: unsearched(ctx), Hidden: s.hiddenFromSearch(),
	}
	return func(take func(target) error) error {
		return s.Operator.Select(ctx, op, query, func(c outbox.Selected) error { return take(of(c)) })
	}, nil
}

// older orders ascending. 0 means unknown and comes last.
func older(a, b int64) int {
	switch {
	case a == b:
		return 0
	case b == 0 || a != 0 && a < b:
		return -1
	}
	return 1
}

// selectDead yields the dead letters that a request means.
func (s *service) selectDead(ctx context.Context, replay bool, seqs []int64, f *client.DeadLetterFilter) (selection, error) {
	may := mayDecide(ctx)
	of := func(d *mesh.DeadLetter) target {
		return target{ID: d.ID, Seq: d.Seq, Subscription: d.Subscription, Withheld: may(d.Consumer)}
	}
	if f != nil {
		if err := maySearch(ctx, f.ErrorText, viewDeadLetters); err != nil {
			return nil, err
		}
		by := mesh.ErrorFilter{Fingerprints: f.Fingerprint, Variants: f.Variant, Text: f.ErrorText, Unsearched: unsearched(ctx), Hidden: s.hiddenFromSearch()}
		filter := mesh.DeadFilter{Subscription: f.Subscription, Consumer: f.Consumer, Type: f.EventType}
		return func(take func(target) error) error {
			return s.Mesh.EachDeadLetter(ctx, filter, func(d mesh.DeadLetter) error {
				if !s.Failures.Matches(&d, by) || replay && s.Failures.Settled(&d) {
					return nil
				}
				return take(of(&d))
			})
		}, nil
	}
	seqs = once(seqs)
	slices.Sort(seqs)
	targets := make([]target, len(seqs))
	err := each(len(seqs), func(i int) error {
		letter, err := s.Mesh.DeadLetter(ctx, uint64(seqs[i]))
		if errors.Is(err, mesh.ErrNoDeadLetter) {
			targets[i] = target{Seq: uint64(seqs[i])}
			return nil
		}
		targets[i] = of(&letter)
		return err
	})
	return fixedSelection(targets), err
}

// selectCommands yields the commands that a request for an operation means.
func (s *service) selectCommands(ctx context.Context, op string, ids []string, f *client.CommandFilter) (selection, error) {
	if f == nil {
		ids = once(ids)
		found := make([]command.Command, len(ids))
		err := each(len(ids), func(i int) error {
			c, _, err := s.Commands.Get(ctx, ids[i])
			if errors.Is(err, command.ErrNotFound) {
				c, err = command.Command{}, nil
			}
			found[i] = command.Command{ID: ids[i], Status: c.Status, CreatedAt: c.CreatedAt}
			return err
		})
		slices.SortStableFunc(found, func(a, b command.Command) int { return a.CreatedAt.Compare(b.CreatedAt) })
		targets := make([]target, len(found))
		for i, c := range found {
			targets[i] = target{ID: c.ID, Status: c.Status}
		}
		return fixedSelection(targets), err
	}
	if f.Status != "" && !command.Allows(op, string(f.Status)) {
		return nil, &mesh.FieldError{Field: "filter.status", Reason: fmt.Sprintf("must not be %s: such a command allows no %s", f.Status, op)}
	}
	filter := command.Filter{
		Status: string(f.Status), Consumer: f.Consumer, Type: f.CommandType, AggregateType: f.AggregateType, AggregateID: f.AggregateId,
		IdempotencyKey: f.IdempotencyKey, TraceID: f.TraceId, CreatedFrom: f.CreatedFrom, CreatedTo: f.CreatedTo,
	}
	if filter.Status == "" {
		filter.Status = command.StatusFailed
	}
	list, fresh := s.CommandView.Choose(filter, func(c *command.Command) bool { return command.Allows(op, c.Status) })
	if fresh.Stale {
		return nil, errUnavailable // or it would be a set of some time ago
	}
	return func(take func(target) error) error {
		for _, c := range list {
			if err := take(target{ID: c.ID, Status: c.Status}); err != nil {
				return err
			}
		}
		return nil
	}, nil
}
