package notify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/setting"
	"jetmesh/saga/command"
)

const testTimeout = 5 * time.Second

// A TestResult is the outcome of a test at one receiver.
type TestResult struct {
	Receiver Receiver // the receiver, with its secrets masked
	Err      error    // nil if the message was sent
}

// Test sends a test message to all receivers of a rule concurrently, with one attempt each, even if the rule is
// disabled. A notifier without a mail server queues the mail for another notifier.
func (n *Notifier) Test(ctx context.Context, r Rule) []TestResult {
	ctx, cancel := context.WithTimeout(ctx, min(n.cfg.Timeout, testTimeout))
	defer cancel()
	results := make([]TestResult, len(r.Receivers))
	var wg sync.WaitGroup
	for i, to := range r.Receivers {
		wg.Go(func() { results[i] = TestResult{to.Shown(), n.test(ctx, &r, i)} })
	}
	wg.Wait()
	return results
}

func (n *Notifier) test(ctx context.Context, r *Rule, i int) error {
	to, now := r.Receivers[i], n.m.Now().UTC()
	id := fmt.Sprintf("test-%s-%d-%x", r.ID, i, now.UnixNano())
	it := newNotice(r, to, id, now, minDedupeWindow)
	if to.forPeople() {
		it.Alert = &Alert{
			ID: id, Incident: id, State: AlertTest, Source: r.Source, Rule: r.Name, Mesh: n.m.Names.Prefix(), Since: now, At: now,
			Title: "Test of the rule " + r.Name, Advice: "Nothing is broken. If this test opened an incident in your pager, resolve it there.",
			Causes: []Cause{{Text: "Alerts of this rule reach you.", Since: now, Link: n.cfg.ConsoleURL + "/notifications"}},
		}
	} else {
		it.Notification = &Notification{ID: id, Source: r.Source, Key: sourceTest + ":" + r.ID, Status: "test", ErrorMessage: "This is a test of the rule " + r.Name + "."}
		it.Notification.fillDefaults(now)
	}
	switch missing := n.missingSetting(to.Kind); {
	case missing != nil && to.Kind != KindEmail:
		return missing
	case missing != nil && !n.sentByAnother(ctx, it):
		return fmt.Errorf("%w, and no other admin server sent it", missing)
	case missing != nil:
		return nil
	}
	err := n.sinks[to.Kind].send(ctx, &to, it.message)
	if err != nil && ctx.Err() != nil {
		return errors.New("the receiver did not answer in time")
	}
	return err
}

func (n *Notifier) sentByAnother(ctx context.Context, it *notice) bool {
	if _, err := n.queue(ctx, it); err != nil {
		return false
	}
	for !n.view.sent(it.key) {
		if retry.Sleep(ctx, 50*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

// Warnings lists reasons why a valid rule may not do what its author expects. They are not errors: a rule may be
// created before its consumer is deployed, and another admin server may send the mail.
func (n *Notifier) Warnings(ctx context.Context, r Rule) (warnings []string) {
	warn := func(when bool, text string) {
		if when {
			warnings = append(warnings, text)
		}
	}
	has := func(is func(Receiver) bool) bool { return slices.ContainsFunc(r.Receivers, is) }
	alertsOnly := r.Source == SourceSubscriptionUnserved || r.Source == SourceRelayStalled
	warn(len(r.Receivers) == 0, "The rule has no receiver, so nobody is notified. Add one.")
	if r.Source == SourceSagaDead || r.Source == SourceRelayStalled {
		warn(r.Consumer != "", r.Source+" has no subscriber, so the rule matches nothing. Remove the subscriber.")
	} else {
		warn(r.Consumer != "" && n.unknownConsumer(ctx, r.Consumer), fmt.Sprintf("No handler or command has the subscriber %q. Check the spelling.", r.Consumer))
	}
	warn(r.Type != "" && (alertsOnly || r.Source == SourceEndpointDisabled), r.Source+" has no type, so the rule matches nothing. Remove the type.")
	warn((alertsOnly || r.Source == SourceOutboxUnhealthy) && has(func(to Receiver) bool { return !to.forPeople() }),
		"Subjects and JSON webhooks get nothing from this source. Use the format alert.")
	warn(n.missingSetting(KindEmail) != nil && has(func(to Receiver) bool { return to.Kind == KindEmail }),
		"This admin server has no "+setting.Name("SMTP.Address", "--smtp-address")+". Mail waits for one that has.")
	warn(n.cfg.ConsoleURL == "" && has(Receiver.forPeople),
		"This admin server has no "+setting.Name("Config.ConsoleURL", "--console-url")+", so alerts cannot link to the console.")
	all, _ := n.Rules.List(ctx) // an error only skips the warning about a duplicate name
	warn(slices.ContainsFunc(all, func(o Rule) bool { return o.Name == r.Name && o.ID != r.ID }), "Another rule has this name. Rename one to tell them apart.")
	return warnings
}

func (n *Notifier) unknownConsumer(ctx context.Context, consumer string) bool {
	if groups, _ := n.cfg.Commands.Summarize(command.Filter{Consumer: consumer}); len(groups) > 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	durables, err := engine.Of(n.m).Registry.Durables(ctx)
	return err == nil && !slices.ContainsFunc(durables, func(d meshtype.Durable) bool { return slices.Contains(d.Consumers, consumer) })
}
