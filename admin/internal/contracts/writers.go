package contracts

import (
	"maps"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/jsonx/shape"
)

// checkWriters compares the file's writers with the readers of the mesh.
func (c *check) checkWriters() {
	c.out.Writers = len(c.file.Writers)
	anyConsumer := false
	for _, w := range c.file.Writers {
		anyConsumer = anyConsumer || w.Consumer == ""
		if w.Consumer != "" {
			c.state.addRoute(w.Consumer, w.Type)
		}
		c.checkWriter(w)
	}
	for _, o := range c.state.outboxes {
		if slices.Contains(c.state.truncated, o.Name) {
			o.Answered = false
			o.Detail = "it has too many kinds of events to list them"
		}
		if anyConsumer && !o.Answered {
			c.addUnansweredOutbox(o, "the consumers that it writes for are unknown")
		}
	}
	if len(c.file.Writers) > 0 && !c.storeLostAt.IsZero() {
		c.addCannotTell("NATS has lost its store at %s: for a day, readers that have neither started since nor pushed their file may be unknown",
			c.storeLostAt.UTC().Format(time.RFC3339))
	}
	c.checkAggregateTypes()
	c.checkDroppedTypes(c.base, true)
	// Dropping a type of the pushed file is a break only if the new file also adds a type, which suggests a rename.
	// Otherwise the verdict is "cannot tell". Removing a handler is a break while its type is still written, so if
	// stopping the writer were a break too, neither side could go first.
	c.checkDroppedTypes(c.pushed, slices.ContainsFunc(c.file.Writers, func(w shape.Writer) bool {
		return !slices.ContainsFunc(c.pushed.Writers, func(old shape.Writer) bool { return sameRoute(old, w) })
	}))
	if c.base.Version+c.pushed.Version == 0 {
		c.noteLeftOut("the types and subscriptions that the service drops, because its deployed file is not pushed")
		c.suspectRenames()
	}
}

func (c *check) checkWriter(w shape.Writer) {
	var reached []shape.Reader
	for _, r := range c.state.readersOf(w.Type) {
		if w.Reaches(r.Reader) {
			reached = append(reached, r.Reader)
			c.addUnlessExisting(w, r.Reader, func(w shape.Writer) shape.Result { return shape.CompareChange(shape.Writer{}, w, r.Reader) })
			c.warnOfLate(r.Reader, func(late shape.Reader) shape.Result { return shape.CompareChange(shape.Writer{}, w, late) })
		}
	}
	c.out.Readers += len(reached)
	if w.Reply {
		for subscription, reason := range c.state.flowsWithoutShapes {
			r := shape.Reader{Type: w.Type, Consumer: w.Consumer, Reply: true, Subscription: subscription, Unknown: reason}
			c.add(r, shape.Compare(w, r), "")
		}
	}
	if w.Consumer == "" || w.Reply || isFlow(w.Consumer) {
		return
	}
	reached = append(reached, slices.DeleteFunc(slices.Clone(c.file.Readers), func(r shape.Reader) bool { return !w.Reaches(r) })...)
	nobody := shape.Reader{Type: w.Type, Consumer: w.Consumer, Subscription: "consumer " + w.Consumer}
	switch owner := c.state.owners[w.Consumer]; {
	case owner != nil && !slices.ContainsFunc(reached, func(r shape.Reader) bool { return !r.Tap }):
		nobody.Subscription = owner.Name
		c.addUnlessExisting(w, nobody, func(shape.Writer) shape.Result {
			return shape.Result{{Verdict: shape.Breaks, Reason: "has no handler for this type, which would be written for its consumer " + w.Consumer}}
		})
	case len(reached) == 0:
		c.addFinding(nobody, shape.CannotTell, "has no subscription that handles this type")
	}
}

// addUnlessExisting adds the findings that judge returns for a writer. If the base file causes the same break, the
// break goes to Existing instead, and does not fail the check. If there is a pushed file, it must cause the break too.
// The pushed file alone is not enough, because a pipeline may push the new file before it checks it.
func (c *check) addUnlessExisting(w shape.Writer, r shape.Reader, judge func(shape.Writer) shape.Result) {
	for _, f := range judge(w) {
		causes := func(deployed shape.File) bool {
			return slices.ContainsFunc(deployed.Writers, func(old shape.Writer) bool { return sameRoute(old, w) && slices.Contains(judge(old), f) })
		}
		if f.Verdict == shape.Breaks && causes(c.base) && (c.pushed.Version == 0 || causes(c.pushed)) {
			c.out.Existing = append(c.out.Existing, findingOf(r, f))
		} else {
			c.add(r, shape.Result{f}, "")
		}
	}
}

// checkAggregateTypes reports the ordered readers of types whose aggregate type changes. The verdict is "cannot tell",
// because the change is harmless if the old events are handled first, and never delivered again.
func (c *check) checkAggregateTypes() {
	for _, old := range slices.Concat(c.base.Writers, c.pushed.Writers) {
		changed := c.file.NewAggregateType(old)
		if changed == "" {
			continue
		}
		for _, r := range c.state.readersOf(old.Type) {
			sub := c.state.subscriptions[r.Subscription]
			if old.Reaches(r.Reader) && sub != nil && sub.Durable != nil && sub.Durable.Ordered {
				c.addFinding(r.Reader, shape.CannotTell, "is ordered, but events of the aggregate types %.80q and %.80q arrive in any order: keep the first", old.AggregateType, changed)
			}
		}
	}
}

// checkDroppedTypes reports the readers of types that a deployed version writes, and the new one does not.
func (c *check) checkDroppedTypes(deployed shape.File, breaks bool) {
	const dropped = "handles this type, which would no longer be written"
	for _, old := range deployed.Writers {
		for _, r := range c.state.readersOf(old.Type) {
			same := func(o shape.Reader) bool { return sameHandler(o, r.Reader) }
			broken := findingOf(r.Reader, shape.Finding{Verdict: shape.Breaks, Reason: dropped})
			isBreak := func(f client.ContractFinding) bool { return f.Detail == broken.Detail && f.Consumer == broken.Consumer }
			switch {
			case !old.Reaches(r.Reader) || slices.ContainsFunc(c.file.Writers, func(w shape.Writer) bool { return w.Reaches(r.Reader) }):
			case slices.ContainsFunc(deployed.Readers, same) && !slices.ContainsFunc(c.file.Readers, same): // the deploy removes the reader together with its writer
			case r.Unknown != "":
				c.addFinding(r.Reader, shape.CannotTell, "%s", r.Unknown)
			case breaks && c.otherWriter(r.Reader) != "":
				c.addFinding(r.Reader, shape.CannotTell, "handles this type, which only service %s would still write", c.otherWriter(r.Reader))
			case breaks:
				c.addFinding(r.Reader, shape.Breaks, dropped)
			case !slices.ContainsFunc(c.out.Findings, isBreak): // the base may have shown the same
				c.addFinding(r.Reader, shape.CannotTell, dropped+": make sure that it can do without")
			}
		}
	}
}

// otherWriter returns another service whose pushed file writes for a reader, or "".
func (c *check) otherWriter(r shape.Reader) string {
	for _, w := range c.writersOf(r) {
		if w.service != "" && c.file.Service != "" {
			return w.service
		}
	}
	return ""
}

func sameHandler(a, b shape.Reader) bool {
	return a.Subscription == b.Subscription && a.Type == b.Type && a.Consumer == b.Consumer && a.Reply == b.Reply
}

// suspectRenames adds "cannot tell" for each written type that may be the new name of another type. A type counts as
// new if no outbox has events of it. A candidate for its old name is a type that has a reader but no known writer. If
// the new type has readers of its own, the candidate's reader must also be able to read the new payload.
func (c *check) suspectRenames() {
	var orphans []shape.Reader
	for _, eventType := range slices.Sorted(maps.Keys(c.state.readers)) {
		for _, r := range c.state.readers[eventType] {
			if !r.Reply && r.Unknown != reasonNoSubscription && len(c.writersOf(r.Reader)) == 0 {
				orphans = append(orphans, r.Reader)
			}
		}
	}
	for _, w := range c.file.Writers {
		if w.Reply || c.state.stored[w.Type] || len(orphans) == 0 {
			continue
		}
		unread := len(c.state.readersOf(w.Type)) == 0 && !slices.ContainsFunc(c.file.Readers, w.Reaches)
		if i := slices.IndexFunc(orphans, func(r shape.Reader) bool {
			return (w.Consumer == "" || w.Consumer == r.Consumer) && (unread || len(shape.Compare(w, r)) == 0)
		}); i >= 0 {
			c.addCannotTell("%s may be the new name of a type such as %s, which %s reads and no known service writes: push the deployed file, or give it as the base",
				w.Type, orphans[i].Type, orphans[i].Subscription)
		}
	}
}

// writersOf returns the known writers that reach a reader once the file is deployed.
func (c *check) writersOf(r shape.Reader) (all []writer) {
	for _, w := range c.file.Writers {
		if w.Reaches(r) {
			all = append(all, writer{Writer: w})
		}
	}
	for _, w := range c.state.writers[r.Type] {
		replaced := w.service != "" && w.service == c.file.Service ||
			slices.ContainsFunc(c.file.Readers, func(own shape.Reader) bool { return own.Subscription == w.subscription })
		if !replaced && w.Reaches(r) {
			all = append(all, w)
		}
	}
	return all
}
