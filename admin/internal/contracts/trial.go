package contracts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

const (
	maxEventIDs = 3
	// maxTrialFindings bounds a reader's findings. A payload's keys can be data, so each payload could add new
	// findings.
	maxTrialFindings = 50
	// maxWaiting and maxWaitingBytes bound the waiting payloads that one server tries for one check.
	maxWaiting, maxWaitingBytes = 200_000, 256 << 20
)

// A trial collects the results of trying one reader on payloads.
type trial struct {
	client.ContractReaderTrial
	reader         shape.Reader
	added, removed []shape.Field // the fields that the reader adds and removes, compared with its deployed versions
	hidden         []string
	flowConsumers  []string        // for the reader of a reply: the consumers of its flows
	waited         map[string]bool // the ids of the waiting events that were tried
	sampled        map[string]bool // the ids of the sample
	findings       findings
	history        findings
}

// trials has a trial for each reader of a file.
type trials struct {
	all            []*trial
	waiting, bytes int
	longLog        *trial // the trial whose log has reached the limits, if any
}

func (h *Handlers) newTrials(ctx context.Context, file, base shape.File) (*trials, error) {
	actor := access.ActorOf(ctx)
	ts := new(trials)
	for _, r := range file.Readers {
		ofFlows := flowConsumers(file, r)
		for _, consumer := range append([]string{r.Consumer}, ofFlows...) {
			if needs := actor.MissingPermission(access.ViewEvents, consumer); needs != "" {
				return nil, access.Denied(needs)
			}
			if strings.ContainsRune(consumer+r.Type, 0) {
				return nil, &mesh.FieldError{Field: "file", Reason: "has a name that holds NUL"}
			}
		}
		deployed := versionsOf(r, base.Readers)
		t := &trial{reader: r, added: addedFields(r, deployed), hidden: h.HiddenFrom(actor), flowConsumers: ofFlows, waited: map[string]bool{}, sampled: map[string]bool{}}
		for _, old := range deployed {
			t.removed = append(t.removed, addedFields(old, []shape.Reader{r})...)
		}
		ts.all = append(ts.all, t)
	}
	return ts, nil
}

// addedFields returns the reader's fields that some deployed version lacks, or has with another type. If no version is
// deployed, it returns all fields.
func addedFields(r shape.Reader, deployed []shape.Reader) []shape.Field {
	var had [][]shape.Field
	for _, old := range deployed {
		had = append(had, old.Shape.Fields())
	}
	return slices.DeleteFunc(r.Shape.Fields(), func(f shape.Field) bool {
		return len(had) > 0 && !slices.ContainsFunc(had, func(fields []shape.Field) bool {
			return !slices.ContainsFunc(fields, func(o shape.Field) bool { return strings.EqualFold(o.Path, f.Path) && o.Type == f.Type })
		})
	})
}

// within reports whether field is outer itself, or is nested in outer.
func within(field, outer string) bool {
	rest, ok := strings.CutPrefix(field, outer)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

func quote(field string) string { return fmt.Sprintf("%.200q", field) }

// tryWaiting tries a payload that is still to be delivered, and reports whether there is room for more.
func (ts *trials) tryWaiting(t *trial, id, contentType string, payload []byte) (more bool) {
	if !ts.admit(payload) {
		return false
	}
	if !t.waited[id] {
		t.waited[id] = true
		t.Waiting++
		t.findings.add(t.reader, id, t.try(contentType, payload), false)
	}
	return true
}

// tryHistory tries a payload that may never be delivered, and reports whether there is room for more.
func (ts *trials) tryHistory(t *trial, id, contentType string, payload []byte) (more bool) {
	if !ts.admit(payload) {
		return false
	}
	t.history.add(t.reader, id, t.try(contentType, payload), true)
	return true
}

// admit counts a payload against the limits of the check. It returns false if the limits were already reached.
func (ts *trials) admit(payload []byte) bool {
	if ts.full() {
		return false
	}
	ts.waiting++
	ts.bytes += len(payload)
	return true
}

func (ts *trials) full() bool { return ts.waiting >= maxWaiting || ts.bytes >= maxWaitingBytes }

func (ts *trials) result() client.ContractTrial {
	out := client.ContractTrial{Findings: []client.ContractFinding{}}
	for _, t := range ts.all {
		out.Findings = append(out.Findings, t.findings.list...)
		out.History = append(out.History, t.history.list...)
		out.Readers = append(out.Readers, t.ContractReaderTrial)
		if !t.reader.Ignores {
			out.Payloads += t.Payloads
			out.Waiting += t.Waiting
		}
	}
	if ts.longLog != nil {
		reason := "has OnReset, and its log is too long to try whole: make sure that it reads every form that the type has had"
		out.Findings = append(out.Findings, findingOf(ts.longLog.reader, shape.Finding{Verdict: shape.CannotTell, Reason: reason}))
	} else if ts.full() {
		out.Findings = append(out.Findings, client.ContractFinding{Verdict: client.ContractCannotTell,
			Detail: fmt.Sprintf("more payloads wait than the %d that were tried: check again once the backlog is smaller", ts.waiting)})
	}
	return out
}

// try tries the reader on one payload. Hidden values are replaced with null first, so that a caller cannot learn
// anything about them by choosing shapes.
func (t *trial) try(contentType string, payload []byte) shape.Result {
	t.Payloads++
	if t.reader.ContentType != "" && !t.reader.Ignores { // the reader uses a codec, so only the content type can be compared
		found := shape.Compare(shape.Writer{ContentType: cmp.Or(contentType, mesh.DefaultContentType)}, t.reader)
		return slices.DeleteFunc(found, func(f shape.Finding) bool { return f.Verdict != shape.Breaks })
	}
	payload, hid := t.hide(payload)
	found := shape.Try(t.reader, payload)
	if len(t.Seen) < len(t.added) || len(t.removed) > 0 {
		found = append(found, t.compareFields(payload, found)...)
	}
	if len(hid) > 0 {
		for _, field := range t.reader.Shape.Fields() {
			if !hid[strings.ToLower(field.Path[strings.LastIndex(field.Path, ".")+1:])] {
				continue
			}
			found = slices.DeleteFunc(found, func(f shape.Finding) bool { return f.Field == field.Path })
			found = append(found, shape.Finding{
				Verdict: shape.CannotTell, Field: field.Path, Reason: fmt.Sprintf("reads %q, a hidden field, whose values are not tried", field.Path),
			})
		}
	}
	return found
}

// compareFields adds to t.Seen the reader's new fields that the payload has. It returns a finding if the payload has a
// field that the reader drops, and lacks an optional field that may have replaced it. The reader would silently lose
// that value.
func (t *trial) compareFields(payload []byte, found shape.Result) shape.Result {
	d := shape.DriftOf(t.reader.Shape, payload)
	for _, f := range t.added {
		if slices.Contains(d.Present, f.Path) && !slices.Contains(t.Seen, f.Path) {
			t.Seen = append(t.Seen, f.Path)
		}
	}
	lacks := func(f shape.Field) bool { return slices.Contains(d.Missing, f.Path) }
	for _, old := range t.removed {
		if found.Verdict() == shape.Breaks || !slices.ContainsFunc(d.Unknown, func(key string) bool { return strings.EqualFold(key, old.Path) }) {
			continue
		}
		if i := slices.IndexFunc(t.added, lacks); i >= 0 {
			return shape.Result{{Verdict: shape.Breaks, Kind: shape.Missing, Field: t.added[i].Path,
				Reason: "reads " + quote(t.added[i].Path) + " in place of " + quote(old.Path) + ", but the payload has only the old field"}}
		}
		for _, f := range t.reader.Shape.Fields() {
			if f.Type == old.Type && lacks(f) {
				return shape.Result{{Verdict: shape.CannotTell, Kind: shape.Missing, Field: f.Path,
					Reason: "would no longer read " + quote(old.Path) + ", which the payload has, while it lacks " + quote(f.Path)}}
			}
		}
	}
	return nil
}

// findings lists distinct findings, and counts the events that caused each.
type findings struct {
	list  []client.ContractFinding
	index map[findingKey]int
}

type findingKey struct {
	shape.Finding
	handled bool
}

func (fs *findings) add(r shape.Reader, id string, found shape.Result, handled bool) {
	for _, f := range found {
		i, known := fs.index[findingKey{f, handled}]
		if !known {
			if len(fs.list) >= maxTrialFindings && slices.ContainsFunc(fs.list, func(o client.ContractFinding) bool {
				return string(o.Verdict) == string(f.Verdict) && o.Handled == handled
			}) {
				continue
			}
			if fs.index == nil {
				fs.index = map[findingKey]int{}
			}
			i = len(fs.list)
			fs.list = append(fs.list, findingOf(r, f))
			fs.index[findingKey{f, handled}] = i
			fs.list[i].Handled = handled
		}
		fs.list[i].Events++
		if fs.list[i].Events <= maxEventIDs {
			fs.list[i].EventIds = append(fs.list[i].EventIds, id)
		}
	}
}

// hide sets a payload's hidden fields to null, and returns their names in lower case.
func (t *trial) hide(payload []byte) (_ []byte, hid map[string]bool) {
	if len(t.hidden) == 0 || !json.Valid(payload) {
		return payload, nil
	}
	var root any
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	_ = decoder.Decode(&root) // the payload is valid
	hid = map[string]bool{}
	var visit func(any)
	visit = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, item := range v {
				visit(item)
			}
		case map[string]any:
			for key, value := range v {
				if slices.ContainsFunc(t.hidden, func(name string) bool { return strings.EqualFold(name, key) }) {
					v[key] = nil
					hid[strings.ToLower(key)] = true
				} else {
					visit(value)
				}
			}
		}
	}
	visit(root)
	if len(hid) > 0 {
		payload, _ = json.Marshal(root) // root was decoded from JSON
	}
	return payload, hid
}
