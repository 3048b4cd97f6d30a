package shape

import (
	"fmt"
	"slices"
)

// A Verdict says whether a reader can read a writer's payloads. The admin API shows its values.
type Verdict string

// The verdicts.
const (
	Safe       Verdict = "safe"
	Breaks     Verdict = "breaks"
	CannotTell Verdict = "cannot_tell"
)

// A Kind is what happens to a field.
type Kind string

// The kinds of findings.
const (
	Missing  Kind = "missing"  // it is optional, and silently stays empty
	Lacking  Kind = "lacking"  // it is required, so the payload is refused
	Mismatch Kind = "mismatch" // it does not decode
	Altered  Kind = "altered"  // it decodes, but to another value
	Refused  Kind = "refused"  // it is unknown to RefuseUnknown, or required but null or sometimes omitted
	Opaque   Kind = "opaque"   // custom code decides its JSON form
)

// A Finding is one reason why a reader is not safe. It contains no value of a payload.
type Finding struct {
	Verdict Verdict `json:"verdict"`
	Kind    Kind    `json:"kind"`
	Field   string  `json:"field,omitempty"` // a path as in [Field]; empty for the whole payload
	Reason  string  `json:"reason"`          // continues a sentence that begins with the reader's name
}

// IsAbsent reports whether the finding is of a field that is not written at all.
func (f Finding) IsAbsent() bool { return f.Kind == Missing || f.Kind == Lacking }

// A Result lists findings, each once. An empty result is safe.
type Result []Finding

// maxFindings bounds the findings of one verdict in a result.
const maxFindings = 200

// Verdict returns the worst verdict of the findings.
func (r Result) Verdict() Verdict {
	switch {
	case slices.ContainsFunc(r, func(f Finding) bool { return f.Verdict == Breaks }):
		return Breaks
	case len(r) > 0:
		return CannotTell
	}
	return Safe
}

// Breaks returns the findings that are certain.
func (r Result) Breaks() Result {
	return slices.DeleteFunc(slices.Clone(r), func(f Finding) bool { return f.Verdict != Breaks })
}

func (r *Result) add(kind Kind, path, format string, args ...any) {
	f := Finding{Breaks, kind, path, fmt.Sprintf(format, args...)}
	if kind == Opaque {
		f.Verdict = CannotTell
	}
	same := 0
	for _, other := range *r {
		if other == f {
			return
		}
		if other.Verdict == f.Verdict {
			same++
		}
	}
	if same < maxFindings {
		*r = append(*r, f)
	}
}

// label names a path in a reason.
func label(path string) string {
	if path == "" {
		return "the payload"
	}
	return fmt.Sprintf("%.200q", path)
}
