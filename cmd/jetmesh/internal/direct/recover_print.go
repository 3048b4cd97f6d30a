package direct

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/operator/recovery"
	"jetmesh/internal/text/quantity"
)

// These bound the lists in the text. The JSON has more.
const (
	maxPrintedVanished = 20
	maxPrintedClashes  = 10
)

// say prints a paragraph, wrapped on a terminal.
func say(w io.Writer, format string, args ...any) {
	fmt.Fprintln(w, operate.Wrap(operate.Printable(fmt.Sprintf(format, args...)), 2, operate.Width(w)))
}

// printPlan says what a repair will do.
func (c *recoverCall) printPlan(w io.Writer) {
	if c.result.IsCopy {
		say(w, "This database is a copy. It will take the place of its original.")
	}
	if streams := c.result.Store.MissingStreams; len(streams) > 0 {
		say(w, "NATS lacks %s, which will be created.", quantity.Grouped(len(streams), "stream"))
	}
	if n := c.result.Store.Entries; n > 0 {
		say(w, "NATS lacks %s, which will be restored from this database.", quantity.GroupedPhrase(n, "token, rule or endpoint", "tokens, rules and endpoints"))
	}
	if pauses := c.result.Store.LostPauses; len(pauses) > 0 {
		say(w, "NATS has lost %s, which will be restored first: %s.", quantity.Grouped(len(pauses), "pause"), listOfPauses(pauses))
	}
	if c.report.Needed() {
		c.printPlannedResends(w)
	}
	if n := c.result.Vanished.ForgottenUndos(); n > 0 {
		say(w, "This database's flows have forgotten %s that they had sent. They will be told, and the open ones will end as undone.", quantity.Grouped(n, "undo"))
	}
	if n := c.result.Vanished.DoneDespiteUndo(); n > 0 {
		say(w, "It is too late for %s that ended as done, although a step was undone. They stay done, and will be flagged: "+
			"see `jetmesh sagas flows --state flagged`.", quantity.Grouped(n, "flow"))
	}
	if !c.dryRun { // a dry run prints these with its result
		c.printNotRepaired(w)
		c.printRepeats(w)
		c.printFlows(w)
	}
}

func (c *recoverCall) printPlannedResends(w io.Writer) {
	if slices.ContainsFunc(c.report.Subscribers, func(s recovery.Subscriber) bool { return s.State == recovery.Lost }) {
		say(w, "This database went back in time, and has lost the effects of events.")
	} else {
		say(w, "This database was restored or has changed servers. No effect is known to be lost, but the last seconds are in doubt.")
	}
	say(w, "The relays will send these subscribers their events again. The inbox drops those whose effect has survived.")
	t := operate.NewTable(w, "SUBSCRIBER", "STATE", "FROM", "UNTIL", "OUTBOXES")
	var ordered, waiting []string
	for _, s := range c.report.Subscribers {
		if s.Ordered {
			ordered = append(ordered, s.Subscription)
		}
		if s.Waits {
			waiting = append(waiting, s.Subscription)
		}
		t.Row(nameOf(s), s.State, operate.Time(s.Since), operate.Time(s.Until), strings.Join(s.Outboxes, ", "))
	}
	_ = t.Flush()
	if doubted := orderedInDoubt(c.report); len(doubted) > 0 {
		say(w, "If these ordered subscribers did lose effects, those come back after newer events, and this command cannot tell: %s. "+
			"Check their aggregates of that time.", listOf(doubted))
	}
	if len(waiting) > 0 {
		say(w, "These handle no events until you approve the repair, or give --accept: %s.", listOf(waiting))
	}
	if len(ordered) > 0 {
		say(w, "Ordered subscribers get no events from an outbox while its relay reads all their rows: %s. The others keep getting new events.", listOf(ordered))
	}
	for _, warning := range c.report.Warnings {
		say(w, "Warning: %s", warning)
	}
	if err := c.report.Refusal; err != nil {
		say(w, "This repair would be refused, because %v.", err)
	}
}

func orderedInDoubt(r recovery.Report) (subscriptions []string) {
	for _, s := range r.Subscribers {
		if s.Ordered && s.State == recovery.InDoubt && !s.Waits {
			subscriptions = append(subscriptions, s.Subscription)
		}
	}
	return subscriptions
}

// listOf sorts names, and shortens a long list.
func listOf(names []string) string {
	const most = 20
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > most {
		return fmt.Sprintf("%s and %s more", strings.Join(names[:most], ", "), quantity.Number(len(names)-most))
	}
	return strings.Join(names, ", ")
}

func listOfPauses(pauses []backup.Pause) string {
	var texts []string
	for _, p := range pauses {
		texts = append(texts, p.Subscriber+" until "+operate.Time(p.Until))
	}
	return listOf(texts)
}

func nameOf(s recovery.Subscriber) string {
	if s.Subscription == s.Consumer {
		return s.Subscription
	}
	return s.Subscription + " (" + s.Consumer + ")"
}

func progressOf(r recovery.Report) string {
	var relays []string
	read, handled, all := 0, 0, 0
	for _, s := range r.Subscribers {
		relays = append(relays, s.AwaitsRelays...)
		read += s.RowsRead
		handled += s.Handled
		all += s.SentAgain
	}
	if read > 0 {
		return operate.Printable(fmt.Sprintf("waiting for the relay of %s: %s read", listOf(relays), quantity.Grouped(read, "row")))
	}
	if len(relays) > 0 {
		return operate.Printable("waiting for the relay of " + listOf(relays))
	}
	return fmt.Sprintf("%s of %s handled", quantity.Number(handled), quantity.Grouped(all, "event"))
}

func (c *recoverCall) printResult(w io.Writer) {
	r := &c.result
	if c.dryRun {
		c.printPlan(w)
	}
	if r.Adopted {
		say(w, "This database has taken the place of its original.")
	}
	if n := len(r.CreatedStreams); n > 0 {
		say(w, "Created %s. The relays send the unsettled events again.", quantity.Grouped(n, "stream"))
	}
	if len(r.CreatedStreams) > 0 && r.Store.Restored+r.Store.Entries == 0 {
		say(w, "This database has no copy of tokens, rules or endpoints. If the mesh had some, run this command on an admin server's database too.")
	}
	if n := r.Store.Restored; n > 0 {
		say(w, "Restored %s.", quantity.GroupedPhrase(n, "token, rule or endpoint", "tokens, rules and endpoints"))
	}
	if pauses := r.Store.RestoredPauses; len(pauses) > 0 {
		say(w, "Paused again: %s.", listOfPauses(pauses))
	}
	c.printFindings(w)
	c.printNextSteps(w)
	changed := r.Adopted || len(r.CreatedStreams)+r.Store.Restored+len(r.Store.RestoredPauses)+len(r.Subscribers) > 0
	switch {
	case r.Complete && changed:
		say(w, "The repair is complete.")
	case r.Complete:
		say(w, "Nothing to repair.")
	case c.dryRun:
		say(w, "This was a dry run: nothing was changed.")
	}
	if !c.report.HasMark && c.opts.Since.IsZero() && len(r.Subscribers) == 0 {
		say(w, "NATS has no current record of this database's transactional handlers. If it has some, and was restored, give --since.")
	}
}

// printFindings prints the counts, and all that no repair brings back.
func (c *recoverCall) printFindings(w io.Writer) {
	if len(c.report.Subscribers) > 0 && !(c.dryRun && c.report.Needed()) {
		t := operate.NewTable(w, "SUBSCRIBER", "STATE", "SENT AGAIN", "HANDLED", "WAITING", "EXHAUSTED")
		for _, s := range c.report.Subscribers {
			t.Row(nameOf(s), s.State, s.SentAgain, s.Handled, s.Waiting, s.Exhausted)
		}
		_ = t.Flush()
	}
	c.printNotRepaired(w)
	c.printVanished(w)
	c.printClashes(w)
	c.printRepeats(w)
	c.printFlows(w)
}

func (c *recoverCall) printNotRepaired(w io.Writer) {
	lines := slices.Clone(c.result.Store.NotRestored)
	for _, s := range c.report.Subscribers {
		for _, problem := range s.NotRepaired {
			lines = append(lines, nameOf(s)+": "+problem)
		}
	}
	if len(lines) > 0 {
		say(w, "This command cannot repair the following. Once you have dealt with it, give --accept.")
	}
	for _, line := range lines {
		say(w, "- %s", line)
	}
}

func (c *recoverCall) printVanished(w io.Writer) {
	v := c.result.Vanished
	if v.Count > 0 {
		say(w, "This database has lost events that it had sent. NATS has %s of them, and nothing from before %s.",
			quantity.Grouped(v.Count, "message"), operate.Time(v.SearchedSince))
		gone := slices.DeleteFunc(slices.Clone(v.Events), func(e recovery.VanishedEvent) bool { return e.WrittenAgain })
		listed := gone[max(len(gone)-maxPrintedVanished, 0):]
		header := []string{"SENT", "TYPE", "AGGREGATE", "KEY", "DELIVERED TO", "WAITS FOR"}
		if slices.ContainsFunc(listed, func(e recovery.VanishedEvent) bool { return e.Tenant != "" }) {
			header = append(header, "TENANT")
		}
		t := operate.NewTable(w, header...)
		t.Terminal(operate.Whole("SENT"), operate.Cut("TENANT", 12), operate.Cut("TYPE", 14), operate.Cut("AGGREGATE", 20), operate.Whole("KEY").Optional(2),
			operate.Cut("DELIVERED TO", 12), operate.Cut("WAITS FOR", 9).Optional(1))
		for _, e := range listed {
			row := []any{operate.Time(e.SentAt), e.Type, e.AggregateType + "/" + e.AggregateID, e.Key,
				receiversOf(v, e.DeliveredTo, e.UncertainAt), receiversOf(v, e.WaitsFor, e.UncertainAt), e.Tenant}
			t.Row(row[:len(header)]...)
		}
		_ = t.Flush()
		var uncertain []string
		for _, e := range gone {
			uncertain = append(uncertain, e.UncertainAt...)
		}
		if len(uncertain) > 0 {
			say(w, "These subscribers went back in time too: %s. They may lack the effect of an event that has a question mark, "+
				"so look in their tables before you cancel anything. With -o json, uncertainAt names them.", listOf(uncertain))
		}
	}
	if v.Count > maxPrintedVanished {
		say(w, "These are the latest. With -o json, it lists up to %s. Save that list before NATS trims the messages.", quantity.Number(recovery.MaxListed))
	}
	if v.Count > 0 && (c.report.Needed() || c.report.Repairing()) {
		say(w, "Those that its handlers wrote come back with the repair. Deal with the others after that.")
	}
	if v.WrittenAgain > 0 {
		say(w, "Newer events repeat %s: they have the same key, and the same cause or payload. With -o json, it lists them. "+
			"A transactional subscriber drops these repeats, unless its --inbox-retention is shorter than the backup's age.",
			quantity.Grouped(v.WrittenAgain, "lost message"))
	}
	if v.Trimmed {
		say(w, "The events that this database sent after its backup have vanished. NATS has trimmed the messages of that time, so they cannot all be listed: "+
			"look for their effects at the subscribers. After that, and once the repair has ended, give --accept.")
	} else if c.result.MoreMayHaveVanished {
		say(w, "The events that this database sent after its backup have vanished. Those that NATS has lost too cannot be listed: look for their effects at the subscribers.")
	}
	if v.HasSent && (v.Count > 0 || !c.plan.WentBackTo.IsZero()) {
		say(w, "Lost events that were not sent yet, such as scheduled and held ones, cannot be listed.")
	}
	if v.KeysReused > 0 {
		say(w, "New events have taken the keys of %s, with other payloads. Where the aggregate and the tenant are the same too, a transactional handler reports a clash, "+
			"unless the inbox note of either event lacks the hash of its payload. With -o json, keyReusedBy names them.", quantity.Grouped(v.KeysReused, "lost message"))
	}
	if len(v.MayDropNew) > 0 {
		say(w, "These get the new events too, and lose them if they drop repeats by their key: %s.", listOf(v.MayDropNew))
	}
	if v.Count > v.KeysReused || c.result.MoreMayHaveVanished {
		say(w, "Advance your sequences past the lost ids at once. Otherwise a new row gets a lost row's id, and its event clashes with the lost one.")
	}
}

// printClashes lists each new event beside the earlier one, with the commands that decide it.
func (c *recoverCall) printClashes(w io.Writer) {
	clashes := c.result.Clashes
	if len(clashes) == 0 {
		return
	}
	say(w, "Lost or purged events have had the keys of %s. Their subscribers have handled the earlier event, and not the new one:", quantity.Grouped(len(clashes), "new event"))
	for _, clash := range clashes[:min(len(clashes), maxPrintedClashes)] {
		say(w, "- %s: %s of %s/%s, key %s", clash.Subscription, clash.Type, clash.AggregateType, clash.AggregateID, cmp.Or(clash.Key, "none"))
		ids := "  new " + clash.EventID
		if clash.DeadLetter > 0 {
			ids += fmt.Sprintf(" (dead letter %d)", clash.DeadLetter)
		}
		if clash.LostEventID != "" {
			ids += "\n  earlier " + clash.LostEventID
		} else {
			ids += "\n  its error names the key or id that is taken"
		}
		for line := range strings.Lines(ids) {
			fmt.Fprintln(w, operate.Printable(strings.TrimSuffix(line, "\n")))
		}
	}
	if len(clashes) > maxPrintedClashes {
		say(w, "These are the first. With -o json, it lists all.")
	}
	say(w, "Decide each: run the handler although it has had the key, or dismiss the new event. The runbook's section \"Keys clash\" says how to choose.")
	if slices.ContainsFunc(clashes, func(clash recovery.Clash) bool { return clash.DeadLetter == 0 }) {
		say(w, "Run an event with `jetmesh events replay ID`, or dismiss it with `jetmesh events skip ID`.")
	}
	if slices.ContainsFunc(clashes, func(clash recovery.Clash) bool { return clash.DeadLetter > 0 }) {
		say(w, "Run a dead letter with `jetmesh dead replay NUMBER`, or dismiss it with `jetmesh dead discard NUMBER`.")
	}
}

func receiversOf(v recovery.Vanished, subscriptions, uncertain []string) string {
	var names []string
	for _, name := range subscriptions {
		if slices.Contains(uncertain, name) {
			name += "?"
		}
		if endpoint, found := v.Endpoints[name]; found {
			name = "endpoint " + endpoint
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// printFlows names the flows that a repair does not bring in line with their participants.
func (c *recoverCall) printFlows(w io.Writer) {
	v := c.result.Vanished
	runsFlows := slices.ContainsFunc(c.report.Subscribers, func(s recovery.Subscriber) bool { return flowstate.IsConsumer(s.Consumer) })
	unlisted := (v.HasFlows || runsFlows || len(v.Participants) > 0) && (v.Trimmed || !c.opts.Since.IsZero())
	switch {
	case len(v.Participants) > 0:
		say(w, "This database's flows have forgotten requests or undos that they had sent to %s.", listOf(v.Participants))
	case unlisted:
		say(w, "This database's flows have forgotten the requests and undos that they sent after the backup.")
	default:
		return
	}
	say(w, "Flows catch up once the services run, and no step is done twice. These are the exceptions:")
	say(w, "- A lost flow that was started outside a handler does not come back. Its steps stay in effect.")
	say(w, "- A flow that a handler starts again can do its steps a second time: "+
		"if the handler's event was lost too or is a week old, or if the handler takes batches.")
	if unlisted {
		say(w, "- NATS no longer has all undos. If a participant in this database has undone a call to an outside system, its flow can now end as done.")
		say(w, "After the repair, compare the flows of that time with their participants. Begin with those that `jetmesh overview` flags.")
		return
	}
	say(w, "Run this command again once the flows have caught up. Then cancel the requests that it still lists at their participants, unless it lists their undos too.")
}

// printRepeats names those who cannot tell that an event is a repeat.
func (c *recoverCall) printRepeats(w io.Writer) {
	v := c.result.Vanished
	if len(v.GetTwice)+len(v.MayGetTwice) == 0 {
		return
	}
	say(w, "A lost event that a handler writes again has a new Webhook-Id and PublishedID. Receivers that drop repeats only by these ids apply it twice, so tell their owners. "+
		"An endpoint can recognise it by its Webhook-Idempotency-Key.")
	if len(v.GetTwice) > 0 {
		say(w, "- These get events twice: %s.", listOf(v.GetTwice))
	}
	if len(v.MayGetTwice) > 0 {
		say(w, "- These may get events twice: %s.", listOf(v.MayGetTwice))
	}
}

func (c *recoverCall) printNextSteps(w io.Writer) {
	var working, absent, unserved []string
	for _, s := range c.report.Subscribers {
		working = append(working, s.AwaitsRelays...)
		absent = append(absent, s.AbsentRelays...)
		if s.Waiting > 0 && !s.Pulled {
			unserved = append(unserved, s.Subscription)
		}
	}
	working = slices.DeleteFunc(working, func(name string) bool { return slices.Contains(absent, name) })
	if len(working) > 0 {
		say(w, "The relay of %s runs, and has yet to find the lost events. If it shows no progress for minutes, read its log.", listOf(working))
	}
	if len(absent) > 0 {
		say(w, "No relay has answered for %s. Start it; ordered subscribers hold its events until then. If it is gone for good, give --accept.", listOf(absent))
	}
	if len(unserved) > 0 {
		say(w, "Start or resume %s now. The lost events come first.", listOf(unserved))
	}
	if c.report.Repairing() {
		say(w, "The repair continues without this command, and this database's scheduled events wait for it. Run it again to see it end.")
	}
}
