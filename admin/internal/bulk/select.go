package bulk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/clip"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// selectEvents selects the targets of a bulk operation on events, by ids or by filter. It shows each to note.
func (s *Handlers) selectEvents(ctx context.Context, op string, ids []string, f *client.EventFilter, wanted func(operator.Selected) bool) (jobs.Selection, error) {
	may := access.MissingForConsumer(ctx)
	targetOf := func(c operator.Selected) jobs.Target {
		return jobs.Target{ID: c.ID, Generation: c.Generation, Withheld: may(c.Consumer), Missing: c.Consumer == "" && access.ScopeOf(ctx) != nil}
	}
	if f == nil {
		list, err := s.Operator.SelectIDs(ctx, jobs.Unique(ids))
		if err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(c operator.Selected) bool { return !wanted(c) })
		slices.SortStableFunc(list, func(a, b operator.Selected) int { return compareSeq(a.Seq, b.Seq) })
		targets := make([]jobs.Target, len(list))
		for i, c := range list {
			targets[i] = targetOf(c)
		}
		return jobs.FixedSelection(targets), nil
	}
	query, err := s.eventQuery(ctx, f)
	if err != nil {
		return nil, err
	}
	return func(take func(jobs.Target) error) error {
		return s.Operator.Select(ctx, op, query, func(c operator.Selected) error {
			if !wanted(c) {
				return nil
			}
			return take(targetOf(c))
		})
	}, nil
}

func (s *Handlers) eventQuery(ctx context.Context, f *client.EventFilter) (operator.Query, error) {
	if err := access.CheckSearch(ctx, f.ErrorText+f.Tenant, access.ViewEvents); err != nil {
		return operator.Query{}, err
	}
	return (&ops.Handlers{Deps: s.Deps, Snapshots: s.Snapshots}).EventQuery(ctx, f)
}

// compareSeq sorts sequence numbers in ascending order. 0 means unknown and comes last.
func compareSeq(a, b int64) int {
	switch {
	case a == b:
		return 0
	case b == 0 || a != 0 && a < b:
		return -1
	}
	return 1
}

// selectDead selects the targets of a bulk operation on dead letters, by sequence numbers or by filter.
func (s *Handlers) selectDead(ctx context.Context, replay bool, seqs []int64, f *client.DeadLetterFilter) (jobs.Selection, error) {
	may, scope := access.MissingForConsumer(ctx), access.ScopeOf(ctx)
	targetOf := func(d *meshtype.DeadLetter) jobs.Target {
		t := jobs.Target{ID: d.ID, Seq: d.Seq, Subscription: d.Subscription, Withheld: may(d.Consumer)}
		if t.Withheld == "" && !s.OwnsFailure(scope, d.Subscription, d.Consumer) {
			t.Withheld = access.ActorOf(ctx).Permission
		}
		return t
	}
	if f != nil {
		if reflect.ValueOf(*f).IsZero() { // {"latest": false} would select every letter
			return nil, &mesh.FieldError{Field: "filter", Reason: "narrows nothing: add a field, such as subscription"}
		}
		if err := access.CheckSearch(ctx, f.ErrorText, access.ViewDeadLetters); err != nil {
			return nil, err
		}
		if err := s.CheckDeadFilter(ctx, f.Subscription, f.Consumer); err != nil {
			return nil, err
		}
		by := s.ErrorFilter(ctx, f.Fingerprint, f.Variant, f.ErrorText)
		by.Source = s.SourceOf(ctx, f.Source)
		filter := meshtype.DeadFilter{Subscription: f.Subscription, Consumer: f.Consumer, Type: f.EventType}
		return func(take func(jobs.Target) error) error {
			var latest latestLetters
			if f.Latest {
				var err error
				if latest, err = s.findLatest(ctx, filter); err != nil {
					return err
				}
			}
			return engine.Of(s.Mesh).DeadLetters.EachDeadLetter(ctx, filter, func(d meshtype.DeadLetter) error {
				if latest.supersedes(&d) || !s.Failures.Matches(&d, by) || replay && s.Failures.Settled(&d) {
					return nil
				}
				return take(targetOf(&d))
			})
		}, nil
	}
	seqs = jobs.Unique(seqs)
	slices.Sort(seqs)
	targets := make([]jobs.Target, len(seqs))
	err := jobs.InParallel(len(seqs), func(i int) error {
		letter, err := engine.Of(s.Mesh).DeadLetters.DeadLetter(ctx, uint64(seqs[i]))
		if errors.Is(err, meshtype.ErrNoDeadLetter) {
			targets[i] = jobs.Target{Seq: uint64(seqs[i]), Withheld: may(""), Missing: scope != nil}
			return nil
		}
		targets[i] = targetOf(&letter)
		return err
	})
	return jobs.FixedSelection(targets), err
}

// latestLetters has the sequence of the latest dead letter, by subscription and event id.
type latestLetters map[[2]string]uint64

func (s *Handlers) findLatest(ctx context.Context, filter meshtype.DeadFilter) (latestLetters, error) {
	latest := latestLetters{}
	err := engine.Of(s.Mesh).DeadLetters.EachDeadLetter(ctx, filter, func(d meshtype.DeadLetter) error {
		if d.ID != "" { // a malformed message has no id
			latest[[2]string{d.Subscription, d.ID}] = d.Seq
		}
		return nil
	})
	return latest, err
}

// supersedes reports whether another letter is the latest of the letter's event. One that has arrived since is left out too,
// so that no event is selected twice.
func (l latestLetters) supersedes(d *meshtype.DeadLetter) bool {
	seq, found := l[[2]string{d.Subscription, d.ID}]
	return found && seq != d.Seq
}

// selectCommands selects the targets of a bulk operation on commands, by ids or by filter.
func (s *Handlers) selectCommands(ctx context.Context, op string, ids []string, f *client.CommandFilter) (jobs.Selection, error) {
	if f == nil {
		ids = jobs.Unique(ids)
		found := make([]command.Command, len(ids))
		err := jobs.InParallel(len(ids), func(i int) error {
			c, _, err := s.Commands.Get(ctx, ids[i])
			if errors.Is(err, command.ErrNotFound) {
				c = command.Command{}
				err = nil
			}
			found[i] = command.Command{ID: ids[i], Status: c.Status, CreatedAt: c.CreatedAt}
			return err
		})
		slices.SortStableFunc(found, func(a, b command.Command) int { return a.CreatedAt.Compare(b.CreatedAt) })
		targets := make([]jobs.Target, len(found))
		for i, c := range found {
			targets[i] = jobs.Target{ID: c.ID, Status: c.Status}
		}
		return jobs.FixedSelection(targets), err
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
		return nil, problem.ErrUnavailable // a stale view would select outdated targets
	}
	return func(take func(jobs.Target) error) error {
		for _, c := range list {
			if err := take(jobs.Target{ID: c.ID, Status: c.Status}); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// filterLabels pairs each field of a bulk filter with its label, in the order in which describeFilter lists them.
var filterLabels = [][2]string{
	{"eventType", "type"}, {"commandType", "type"}, {"consumer", "subscriber"}, {"subscription", "subscription"}, {"variant", "variant"},
	{"errorText", "error contains"}, {"errorCode", "error code"}, {"status", "status"}, {"state", "state"}, {"tenant", "tenant"},
	{"aggregateType", "aggregate type"}, {"aggregateId", "aggregate"},
	{"idempotencyKey", "key"}, {"traceId", "trace"}, {"createdFrom", "written since"}, {"createdTo", "written before"},
	{"writtenFrom", "written since"}, {"writtenTo", "written before"}, {"failedFrom", "failed since"},
	{"fingerprint", "group"}, {"source", "outbox"},
}

// describeFilter describes a bulk filter in words, such as "type payout.send, variant 503, exhausted".
func describeFilter(filter any) string {
	var fields map[string]any
	if data, err := json.Marshal(filter); err != nil || json.Unmarshal(data, &fields) != nil {
		return ""
	}
	var parts []string
	for _, field := range filterLabels {
		switch value := fields[field[0]].(type) {
		case string:
			parts = append(parts, field[1]+" "+value)
		case []any:
			texts := make([]string, len(value))
			for i, v := range value {
				texts[i] = fmt.Sprint(v)
			}
			parts = append(parts, field[1]+" "+strings.Join(texts, " or "))
		}
	}
	if exhausted, given := fields["exhausted"].(bool); given {
		parts = append(parts, map[bool]string{true: "exhausted", false: "retrying"}[exhausted])
	}
	if planned, given := fields["planned"].(bool); given {
		parts = append(parts, map[bool]string{true: "postponed", false: "not postponed"}[planned])
	}
	if fields["latest"] == true {
		parts = append(parts, "latest of each event")
	}
	return clip.Text(strings.Join(parts, ", "), 512)
}
