package contracttest

import (
	"cmp"
	"fmt"
	"slices"

	"jetmesh/internal/jsonx/shape"
)

// changes returns a line for each way in which now may break the committed version. Without a server the other
// services are unknown, so the committed shapes stand in for them.
func changes(committed, now shape.File) (lines []string) {
	for _, old := range committed.Writers {
		successor := func(w shape.Writer) bool {
			return w.Reaches(shape.Reader{Type: old.Type, Consumer: old.Consumer, Reply: old.Reply})
		}
		if !slices.ContainsFunc(now.Writers, successor) {
			lines = append(lines, title(old.Type, old.Consumer, old.Reply)+": would no longer be written")
		}
		if changed := now.NewAggregateType(old); changed != "" {
			lines = append(lines, fmt.Sprintf("%s: its aggregate type %q would become %q, so its readers would get old and new events in any order",
				title(old.Type, old.Consumer, old.Reply), old.AggregateType, changed))
		}
		for _, w := range now.Writers {
			if successor(w) && !has(committed.Writers, w) && (w.Consumer == old.Consumer || !has(now.Writers, old)) {
				lines = append(lines, writerChanges(old, w)...)
			}
		}
	}
	for _, r := range now.Readers {
		for _, old := range committed.Readers {
			if sameHandler(old, r) && !has(committed.Readers, r) {
				lines = append(lines, readerChanges(old, r)...)
			}
		}
	}
	for _, r := range now.Flows {
		for _, old := range committed.Flows {
			if old.Consumer == r.Consumer {
				lines = append(lines, dataChanges(old, r)...)
			}
		}
	}
	return lines
}

// dataChanges returns the changes of a flow's data type that may stall or misread open flows. It assumes that their data
// has the committed type.
func dataChanges(old, now shape.Reader) []string {
	name := "data of " + now.Consumer
	converts := now.Unknown == shape.Upcast
	switch {
	case now.DataVersion < old.DataVersion:
		return []string{fmt.Sprintf("%s: its Version would fall from %d to %d, so open flows would wait for newer code", name, old.DataVersion, now.DataVersion)}
	case now.DataVersion > old.DataVersion && !converts:
		return []string{fmt.Sprintf("%s: its Version would rise to %d, so open flows would stall unless the definition has an Upgrade", name, now.DataVersion)}
	case now.DataVersion > old.DataVersion:
		return nil
	}
	lines := describe(name, "the type", shape.CompareStored(old.Shape, now.Shape))
	switch {
	case len(lines) == 0:
	case converts && now.DataVersion == 0:
		lines[len(lines)-1] += "; make sure that the definition's Convert handles this"
	default:
		lines[len(lines)-1] += fmt.Sprintf("; set the definition's Version to %d, and convert open flows in its Upgrade", now.DataVersion+1)
	}
	return lines
}

// lateChanges returns the changes of awaited events that matter only if a flow's Late decodes them.
func lateChanges(committed, now shape.File) (lines []string) {
	for _, r := range now.Readers {
		for _, old := range committed.Readers {
			if r.Late && (old.Late || !old.Ignores) && sameHandler(old, r) {
				for _, line := range readerChanges(old.OfLate(), r.OfLate()) {
					lines = append(lines, line+", if its Late decodes the event")
				}
			}
		}
	}
	return lines
}

// addedTwins returns a line for each committed step that gets a second step of its type, and is not Named. Whether open
// flows stall depends on how far they are, so this only warns.
func addedTwins(committed, now shape.File) (lines []string) {
	for _, f := range now.Flows {
		i := slices.IndexFunc(committed.Flows, func(old shape.Reader) bool { return old.Consumer == f.Consumer })
		if i < 0 || committed.Flows[i].Steps == nil || f.Steps == nil {
			continue
		}
		isNew := func(name string) bool {
			return !slices.ContainsFunc(*committed.Flows[i].Steps, func(s shape.Step) bool { return s.Name == name })
		}
		for _, s := range *f.Steps {
			if !isNew(s.Name) && slices.ContainsFunc(s.Twins, isNew) {
				lines = append(lines, fmt.Sprintf("%s gets a second step of one type, so open flows may stall: name both, the older one with Named(%q)", f.Consumer, s.Name))
			}
		}
	}
	return lines
}

func sameHandler(a, b shape.Reader) bool {
	return a.Type == b.Type && a.Consumer == b.Consumer && a.Reply == b.Reply && a.Subscription == b.Subscription
}

func has[T interface{ Hash() string }](entries []T, entry T) bool {
	hash := entry.Hash()
	return slices.ContainsFunc(entries, func(other T) bool { return other.Hash() == hash })
}

// writerChanges returns the changes of a writer that may break its readers. It assumes a reader that uses every
// committed field.
func writerChanges(old, now shape.Writer) []string {
	name := title(old.Type, old.Consumer, old.Reply)
	if old.ContentType != now.ContentType {
		return []string{fmt.Sprintf("%s: was written as %s, and would be written as %s",
			name, cmp.Or(old.ContentType, "JSON"), cmp.Or(now.ContentType, "JSON"))}
	}
	reader := shape.Reader{Shape: old.Shape, Unknown: old.Unknown}
	return describe(name, "a reader of the committed version", without(shape.CompareChange(old, now, reader), shape.Compare(old, reader)))
}

// readerChanges returns the changes of a reader that may keep it from reading its payloads. It assumes a writer of
// exactly the committed fields. A new optional field is allowed, unless another field disappears, which suggests a rename.
func readerChanges(old, now shape.Reader) []string {
	// If both versions use an Upcast, a codec or a raw handler, that code may have changed along with the type.
	if now.Ignores || old.Unknown != "" && old.Unknown == now.Unknown {
		return nil
	}
	if old.Ignores { // the old reader never decoded the payload, so its shape says nothing about the writer
		return nil
	}
	writer := shape.Writer{Shape: old.Shape, Unknown: old.Unknown, ContentType: old.ContentType}
	found := without(shape.Compare(writer, now), shape.Compare(writer, old))
	if !slices.ContainsFunc(shape.Compare(shape.Writer{Shape: now.Shape}, old), shape.Finding.IsAbsent) {
		found = slices.DeleteFunc(found, func(f shape.Finding) bool { return f.Kind == shape.Missing })
		for i := range found {
			if found[i].Kind == shape.Lacking {
				found[i].Reason += "; older events lack it, so make it a pointer, or tag it omitempty"
			}
		}
	}
	return describe(title(now.Type, "", now.Reply), now.Subscription, found)
}

func without(found, known shape.Result) shape.Result {
	return slices.DeleteFunc(found, func(f shape.Finding) bool { return slices.Contains(known, f) })
}

// unknowns returns a line for each payload or field whose shape is unknown, so that Check cannot see it change.
func unknowns(f shape.File) (lines []string) {
	for _, w := range f.Writers {
		found := shape.Compare(w, shape.Reader{Shape: w.Shape, Unknown: w.Unknown})
		who := "a reader"
		if w.Unknown != "" {
			who = "the writer"
		}
		lines = append(lines, describe(title(w.Type, w.Consumer, w.Reply), who, found)...)
	}
	for _, r := range f.Readers {
		r = r.WithoutLate() // a Late may not read at all
		found := shape.Compare(shape.Writer{Shape: r.Shape}, shape.Reader{Shape: r.Shape, Unknown: r.Unknown})
		lines = append(lines, describe(title(r.Type, "", r.Reply), r.Subscription, found)...)
	}
	return lines
}

func title(eventType, consumer string, reply bool) string {
	switch {
	case reply:
		return "reply to " + eventType
	case consumer != "":
		return eventType + " for " + consumer
	}
	return eventType
}

func describe(title, who string, found shape.Result) (lines []string) {
	for _, f := range found {
		if f.Verdict == shape.CannotTell {
			lines = append(lines, fmt.Sprintf("%s: cannot tell: %s %s", title, who, f.Reason))
		} else {
			lines = append(lines, fmt.Sprintf("%s: %s %s", title, who, f.Reason))
		}
	}
	return lines
}
