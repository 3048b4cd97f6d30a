//go:build full

package notify_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func wrongFields(err error) (fields []string) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			fields = append(fields, wrongFields(e)...)
		}
		return fields
	}
	if f := (*mesh.FieldError)(nil); errors.As(err, &f) {
		fields = append(fields, f.Field)
	}
	return fields
}

func TestRulesAreCheckedByField(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	rules := notify.NewRules(m)
	good := notify.Rule{Name: "n", Source: notify.SourceSagaDead}
	to := func(kind, target, format string) []notify.Receiver {
		return []notify.Receiver{{Kind: kind, Target: target, Format: format}}
	}
	for want, r := range map[string]notify.Rule{
		"name,source":  {},
		"name":         {Name: "a\nb", Source: good.Source},
		"source":       {Name: "n", Source: "saga.alive"},
		"consumer":     {Name: "n", Source: good.Source, Consumer: "a b"},
		"type":         {Name: "n", Source: good.Source, Type: "a..b"},
		"dedupeWindow": {Name: "n", Source: good.Source, DedupeWindow: time.Second},
		"receivers":    {Name: "n", Source: good.Source, Receivers: slices.Repeat(to("subject", "", ""), 11)},
	} {
		_, err := rules.Create(t.Context(), r, "test")
		if got := wrongFields(err); !slices.Contains([]string{want, want + ",receivers.1"}, strings.Join(got[:min(len(got), 2)], ",")) && !strings.HasPrefix(strings.Join(got, ","), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
	for _, test := range []struct{ kind, target, format, field string }{
		{"pigeon", "", "", "kind"}, {"subject", "a b", "", "target"}, {"subject", ">", "", "target"}, {"subject", "", "json", "format"},
		{"email", "nobody", "", "target"}, {"email", "A <a@example.com>", "", "target"}, {"email", "a@example.com, b@example.com", "", "target"}, {"email", "a@example.com\r\nBcc: b@example.com", "", "target"},
		{"webhook", "ftp://example.com", "", "target"}, {"webhook", "http://", "", "target"}, {"webhook", "https://u:p@example.com/", "", "target"},
		{"webhook", "https://example.com/…", "", "target"}, {"webhook", "https://example.com/", "xml", "format"}, {"webhook", "https://example.com/" + strings.Repeat("x", 1024), "", "target"},
	} {
		r := good
		r.Receivers = to(test.kind, test.target, test.format)
		_, err := rules.Create(t.Context(), r, "test")
		if got := wrongFields(err); !slices.Equal(got, []string{"receivers.0." + test.field}) {
			t.Errorf("%v: got %v, want a FieldError for the receiver's %s", test, err, test.field)
		}
		if err != nil && test.kind == "webhook" && strings.Contains(err.Error(), "example.com") {
			t.Errorf("the URL is shown: %v", err)
		}
	}
	if all, err := rules.List(t.Context()); err != nil || len(all) != 0 {
		t.Errorf("List = %v, %v; want no rules", all, err)
	}
}

// Of two changes of one version one wins, and a webhook's secret survives a change by somebody who never saw it.
func TestRuleIsChangedByCompareAndSet(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	rules := notify.NewRules(m)
	r, err := rules.Create(t.Context(), notify.Rule{Name: "n", Source: notify.SourceSagaDead,
		Receivers: []notify.Receiver{{Kind: notify.KindWebhook, Target: "https://chat.example.com/services/s3cr3t"}}}, "ann")
	if err != nil || r.DedupeWindow != time.Hour || r.UpdatedBy != "ann" {
		t.Fatalf("Create = %+v, %v; want a window of 1h, updated by ann", r, err)
	}
	shown := r.Receivers[0].Shown()
	if shown.Target != "https://chat.example.com/…" {
		t.Errorf("the shown target is %s, want only scheme and host", shown.Target)
	}
	change := r
	change.Enabled = true
	change.Receivers = []notify.Receiver{shown}
	changed, err := rules.Update(t.Context(), change, "bob")
	if err != nil || changed.Receivers[0].Target != r.Receivers[0].Target || !changed.CreatedAt.Equal(r.CreatedAt) || changed.UpdatedBy != "bob" {
		t.Fatalf("Update = %+v, %v; want the same target and creation time, updated by bob", changed, err)
	}
	if _, err := rules.Update(t.Context(), change, "eve"); !errors.Is(err, mesh.ErrConflict) {
		t.Errorf("at an old version: %v", err)
	}
	if _, err := rules.Remove(t.Context(), r.ID, r.Revision); !errors.Is(err, mesh.ErrConflict) {
		t.Errorf("removed at an old version: %v", err)
	}
	if _, err := rules.Remove(t.Context(), r.ID, changed.Revision); err != nil {
		t.Error(err)
	}
	for _, id := range []string{r.ID, "..", "a.b", ""} {
		if _, err := rules.Get(t.Context(), id); !errors.Is(err, notify.ErrNotFound) {
			t.Errorf("Get(%q): got %v, want ErrNotFound", id, err)
		}
	}
}

// Only enabled rules that match tell of anything, and a source that is told of by a call is told of once, too.
func TestOnlyMatchingRulesTell(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), Logger: meshtest.Logger(t)})
	all, billing, refunds, off := newReceiver(t, nil), newReceiver(t, nil), newReceiver(t, nil), newReceiver(t, nil)
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(all)}})
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Consumer: "billing", Type: "OrderPlaced", Receivers: []notify.Receiver{webhook(billing)}})
	create(t, n, notify.Rule{Source: notify.SourceCommandFailed, Type: "refund", Receivers: []notify.Receiver{webhook(refunds)}})
	disabled := create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(off)}})
	disabled.Enabled = false
	again(t, func(ctx context.Context) error {
		disabled.Revision = 0
		_, err := n.Rules.Update(ctx, disabled, "test")
		return err
	})
	other := failed("e2")
	other.Consumer = "stock"
	none := failed("e3")
	none.ErrorCode = mesh.CodeNoHandler
	for _, r := range []meshtype.Record{failed("e1"), other, none} {
		record(t, m, r)
	}
	// A failure whose record was replaced by its success before anybody looked.
	mended := failed("e4")
	mended.Status = meshtype.RecordDispatched
	mended.ErrorCode = ""
	mended.ErrorMessage = ""
	mended.Attempts = []mesh.Attempt{{Number: 1, StartedAt: m.Now(), ErrorCode: mesh.CodeTimeout}, {Number: 2, StartedAt: m.Now()}}
	record(t, m, mended)
	commands := command.Commands{Mesh: m}
	x := command.NewExecutor(m, command.ExecutorConfig{})
	x.Handle(command.OnRaw("mall", "refund", func(context.Context, command.Delivery[[]byte]) error { return mesh.Permanent(bankClosed{}) }))
	meshtest.WithPool(t, nil).Run("executor", x.Run)
	var done, marked command.Command
	again(t, func(ctx context.Context) error { // by an operator, who knows it and tells nobody
		made, err := commands.Enqueue(ctx, command.Command{Consumer: "desk", Type: "refund", AggregateType: "order", AggregateID: "1", IdempotencyKey: "by-hand", Payload: []byte(`{}`)})
		if err == nil && made.Command.Status != command.StatusFailed {
			marked, _, err = commands.Fail(ctx, made.Command.ID, command.Action{By: "ann"})
		}
		return err
	})
	again(t, func(ctx context.Context) error {
		made, err := commands.Enqueue(ctx, command.Command{Consumer: "mall", Type: "refund", AggregateType: "order", AggregateID: "1", IdempotencyKey: "k", Payload: []byte(`{}`)})
		done = made.Command
		return err
	})
	meshtest.Await(t, "all", func() bool {
		return len(all.of("e1"))+len(all.of("e2"))+len(all.of("e3"))+len(all.of("e4")) == 4 && len(refunds.of(done.ID)) == 1 && len(billing.of("e4")) == 1
	})
	calm(t, m, n)
	if got := refunds.of(done.ID)[0]; got.Key != "outbox.compensation-command.failed:mall:refund:"+done.ID+":bank_closed" || got.Source != notify.SourceCommandFailed {
		t.Errorf("got %+v, want the source and dedupe key of the failed command", got)
	}
	if len(billing.of("e1")) != 1 || len(billing.of("e2")) != 0 || !billing.of("e3")[0].NoHandler || billing.of("e1")[0].NoHandler || billing.of("e4")[0].ErrorCode != mesh.CodeTimeout {
		t.Errorf("billing got %+v, want e1 once, no e2, e3 without a handler and e4 timed out", billing.got)
	}
	if len(refunds.of(marked.ID)) != 0 {
		t.Errorf("an operator's own word is told: %+v", refunds.of(marked.ID))
	}
	if len(off.got) != 0 {
		t.Errorf("a disabled rule tells %+v", off.got)
	}
	if err := n.Notify(t.Context(), notify.Notification{Source: "nobody"}); len(wrongFields(err)) != 1 {
		t.Errorf("unknown source: got %v, want one FieldError", err)
	}
}

// A notifier that dies while it sends leaves a lease, after which another sends, unless nothing is to be told any more.
func TestDeadNotifiersNotificationIsSentByAnother(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	hook, off := newReceiver(t, nil), newReceiver(t, nil)
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), Logger: zerolog.Nop()})
	r := create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(hook)}})
	about := notify.Notification{Source: notify.SourceDispatchFailed, Consumer: "billing", Type: "OrderPlaced", BusinessID: "e1", ErrorCode: mesh.CodeError}
	removed := r
	removed.ID = "0198f0a0-0000-7000-8000-000000000000"
	again(t, func(ctx context.Context) error {
		return n.LeaveClaimed(ctx, removed, webhook(off), about, 0)
	})
	again(t, func(ctx context.Context) error {
		err := n.LeaveClaimed(ctx, r, r.Receivers[0], about, 500*time.Millisecond)
		if errors.Is(err, mesh.ErrConflict) {
			return nil // stored before, and not answered
		}
		return err
	})
	record(t, m, failed("e1")) // the same failure, told of by whoever died
	meshtest.Await(t, "the notification", func() bool { return len(hook.of("e1")) == 1 })
	calm(t, m, n)
	if len(hook.of("e1")) != 1 || len(off.got) != 0 {
		t.Errorf("%d notifications, and %d of a rule that is gone", len(hook.of("e1")), len(off.got))
	}
}

// What fails while no notifier runs is told of by the next one, and by a rule that was made meanwhile.
func TestNothingIsLostWhileNobodyRuns(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	hook := newReceiver(t, nil)
	cfg := notify.Config{Mesh: m, HTTP: httpClient(t), Logger: meshtest.Logger(t)}
	n, stop := start(t, cfg)
	calm(t, m, n) // its durables are there
	stop()
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(hook)}})
	for _, id := range []string{"e1", "e2", "e3"} {
		record(t, m, failed(id))
	}
	second, _ := start(t, cfg)
	third, _ := start(t, cfg)
	for _, id := range []string{"e1", "e2", "e3"} {
		meshtest.Await(t, "event "+id, func() bool { return len(hook.of(id)) > 0 })
	}
	calm(t, m, second, third)
	for _, id := range []string{"e1", "e2", "e3"} {
		if got := hook.of(id); len(got) != 1 {
			t.Errorf("event %s was told of %d times", id, len(got))
		}
	}
}

func TestMaskedTargetThatFitsSeveralReceiversIsRefused(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	rules := notify.NewRules(m)
	const first, second, masked = "https://chat.example.com/old", "https://chat.example.com/oncall", "https://chat.example.com/…"
	to := func(format, target string) notify.Receiver {
		return notify.Receiver{Kind: notify.KindWebhook, Format: format, Target: target}
	}
	type list = []notify.Receiver
	channels, mixed := list{to("slack", first), to("slack", second)}, list{to("slack", first), to("text", second)}
	for name, test := range map[string]struct {
		old, given, want list
		refused          string
	}{
		"one removed":          {old: channels, given: list{to("slack", masked)}, refused: "receivers.0.target"},
		"one replaced":         {old: channels, given: list{to("slack", first+"2"), to("slack", masked)}, refused: "receivers.1.target"},
		"one in a new format":  {old: channels, given: list{to("text", masked), to("slack", masked)}, refused: "receivers.1.target"},
		"neither's format":     {old: mixed, given: list{to("teams", masked)}, refused: "receivers.0.target"},
		"both kept":            {old: channels, given: list{to("slack", masked), to("slack", masked)}, want: channels},
		"both in a new format": {old: channels, given: list{to("text", masked), to("text", masked)}, want: list{to("text", first), to("text", second)}},
		"told apart by format": {old: mixed, given: list{to("text", masked)}, want: mixed[1:]},
	} {
		r, err := rules.Create(t.Context(), notify.Rule{Name: name, Source: notify.SourceSagaDead, Receivers: test.old}, "ann")
		if err != nil {
			t.Fatal(err)
		}
		r.Receivers = test.given
		r, err = rules.Update(t.Context(), r, "bob")
		if strings.Join(wrongFields(err), " ") != test.refused || !slices.Equal(r.Receivers, test.want) {
			t.Errorf("%s: got %v, %v; want %v, or a refusal of %q", name, r.Receivers, err, test.want, test.refused)
		}
	}
}
