package contracts

import (
	"slices"

	"jetmesh/admin/client"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// A change is a reader that the deploy adds, changes or drops.
type change struct {
	shape.Reader
	deployed      []shape.Reader // the versions of this reader that are deployed
	dropped       bool
	mayGetHistory bool // it is new, and the file does not say where it starts, so it may get old events
	writers       []writer
	tried         client.ContractReaderTrial // the totals over all outboxes and NATS
}

// compareReaders compares the file's new and changed readers with their known writers, and returns those to try on payloads.
func (c *check) compareReaders() (try []*change) {
	for _, r := range c.file.Readers {
		stored := c.storedVersions(r)
		r.Reset = c.mayBeReset(r)
		if c.isDeployed(r, stored) && !c.gainsReset(r) {
			continue
		}
		ch := &change{Reader: r, deployed: stored, mayGetHistory: c.mayGetHistory(r, len(stored) == 0), writers: c.writersOf(r)}
		if len(stored) == 0 {
			ch.deployed = versionsOf(r, slices.Concat(c.base.Readers, c.pushed.Readers))
		}
		c.out.ChangedReaders++
		c.out.KnownWriters += len(ch.writers)
		for _, w := range ch.writers {
			c.compareWithWriter(ch, w)
		}
		if c.checkTriable(r) {
			try = append(try, ch)
		}
	}
	return try
}

// storedVersions returns the readers of the mesh that a reader of the file replaces.
func (c *check) storedVersions(r shape.Reader) (versions []shape.Reader) {
	all := c.state.readers[r.Type]
	if r.Type == mesh.AnyType {
		all = c.state.anyType[r.Consumer]
	}
	for _, old := range all {
		if !old.pushed && sameHandler(old.Reader, r) {
			versions = append(versions, old.Reader)
		}
	}
	return versions
}

func versionsOf(r shape.Reader, all []shape.Reader) []shape.Reader {
	return slices.DeleteFunc(slices.Clone(all), func(old shape.Reader) bool { return !sameHandler(old, r) })
}

// isDeployed reports whether every stored version equals the reader. After a rollback, any of them may be the only one
// that runs.
func (c *check) isDeployed(r shape.Reader, stored []shape.Reader) bool {
	return len(stored) > 0 && !slices.ContainsFunc(stored, func(old shape.Reader) bool {
		if !c.willSubscribe(r) { // only then does From have an effect
			old.From = r.From
		}
		return old.Hash() != r.Hash()
	})
}

// mayBeReset reports whether a reset could deliver the whole log to a reader. A file may lack Reset, so
// the running processes count too.
func (c *check) mayBeReset(r shape.Reader) bool {
	subscribes := c.state.subscribed[route{r.Consumer, r.Type}] || c.willSubscribe(r)
	return (r.Reset || c.state.resettable[r.Consumer]) && subscribes && !r.Tap && !r.Reply
}

// gainsReset reports whether this deploy adds the reader's OnReset. Until now, the reader did not need to read history.
func (c *check) gainsReset(r shape.Reader) bool {
	deployed := versionsOf(r, slices.Concat(c.base.Readers, c.pushed.Readers))
	return r.Reset && !c.state.resettable[r.Consumer] && !slices.ContainsFunc(deployed, func(old shape.Reader) bool { return old.Reset })
}

// willSubscribe reports whether the reader subscribes its consumer to a topic for the first time.
func (c *check) willSubscribe(r shape.Reader) bool {
	_, hasSubscribed := c.state.subscribed[route{r.Consumer, r.Type}]
	return !r.Tap && !hasSubscribed && r.From != "" && r.From != shape.FromWritten
}

func (c *check) mayGetHistory(r shape.Reader, isNew bool) bool {
	switch r.From {
	case "": // the file does not say where the reader starts
		return isNew && !r.Reply
	case shape.FromTime:
		return c.willSubscribe(r) || r.Tap && isNew
	}
	return false
}

func (c *check) compareWithWriter(ch *change, w writer) {
	c.warnOfLate(ch.Reader, func(late shape.Reader) shape.Result { return shape.Compare(w.Writer, late) })
	for _, f := range shape.Compare(w.Writer, ch.Reader) {
		switch {
		case f.Reason == ch.Unknown: // checkTriable says this once, for all writers
		case c.brokenAlready(ch, w, f):
			c.out.Existing = append(c.out.Existing, findingOf(ch.Reader, f))
		default:
			c.add(ch.Reader, shape.Result{f}, w.by())
		}
	}
}

// brokenAlready reports whether a writer outside the file breaks the base and every deployed version in the same way.
func (c *check) brokenAlready(ch *change, w writer, f shape.Finding) bool {
	has := func(old shape.Reader) bool { return slices.Contains(shape.Compare(w.Writer, old), f) }
	lacks := func(old shape.Reader) bool { return !has(old) }
	return f.Verdict == shape.Breaks && w.by() != "" &&
		slices.ContainsFunc(versionsOf(ch.Reader, c.base.Readers), has) && !slices.ContainsFunc(ch.deployed, lacks)
}

// by names the writer at the end of a finding. It is empty for a writer of the checked file.
func (w writer) by() string {
	switch {
	case w.service != "":
		return " by service " + w.service
	case w.subscription != "":
		return " by " + w.subscription
	}
	return ""
}

// checkTriable reports whether stored payloads can tell anything about a reader. It adds "cannot tell" if they cannot
// tell enough.
func (c *check) checkTriable(r shape.Reader) bool {
	switch {
	case r.Ignores:
		return false
	case r.Unknown != "" || r.Shape.IsZero():
		c.add(r, shape.Try(r, nil), "")
		return r.ContentType != ""
	case r.Type == mesh.AnyType:
		c.addFinding(r, shape.CannotTell, "handles all types, so no stored payloads were tried")
		return false
	}
	return true
}
