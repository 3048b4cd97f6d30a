package outbox

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"
	"time"

	"jetmesh/mesh"
)

// A pagePosition is where a page ends: below the row of this seq, in a list that is sorted by time below this time.
type pagePosition struct {
	seq int64
	at  time.Time // zero: not known, or the list is sorted by seq
}

// A cursor names the place below which the next page begins, and the filter it belongs to. Programs of the first release read it, too,
// and know nothing of its time.
type cursorDoc struct {
	Version int    `json:"v"`
	Before  int64  `json:"s"`
	At      int64  `json:"t,omitempty"` // microseconds since 1970
	Filter  []byte `json:"f"`
}

// hash is that of the first release's filter, where that could ask the same.
func (q *Query) hash() []byte {
	var data []byte // strings, times and such only: cannot fail
	if f, ok := q.filter(); ok {
		f.CreatedFrom, f.CreatedTo = f.CreatedFrom.UTC(), f.CreatedTo.UTC()
		data, _ = json.Marshal(f)
	} else {
		all := *q
		all.CreatedFrom, all.CreatedTo, all.FailedFrom = q.CreatedFrom.UTC(), q.CreatedTo.UTC(), q.FailedFrom.UTC()
		for _, list := range []*[]string{&all.Statuses, &all.Consumers, &all.Types, &all.AggregateTypes, &all.ErrorCodes, &all.Fingerprints} {
			*list = slices.Sorted(slices.Values(*list))
		}
		data, _ = json.Marshal(all)
	}
	sum := sha256.Sum256(data)
	return sum[:8]
}

func (q *Query) cursor(after pagePosition) string {
	doc := cursorDoc{Version: 1, Before: after.seq, Filter: q.hash()}
	if !after.at.IsZero() {
		doc.At = after.at.UnixMicro()
	}
	data, _ := json.Marshal(doc)
	return base64.RawURLEncoding.EncodeToString(data)
}

func (q *Query) parseCursor(cursor string) (after pagePosition, err error) {
	var doc cursorDoc
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if err == nil {
		err = json.Unmarshal(data, &doc)
	}
	switch {
	case err != nil || doc.Version != 1 || doc.Before < 1:
		return pagePosition{}, &mesh.FieldError{Field: "cursor", Reason: "is not a cursor that a list returned"}
	case !slices.Equal(doc.Filter, q.hash()):
		return pagePosition{}, &mesh.FieldError{Field: "cursor", Reason: "belongs to a list with another filter: request the first page without a cursor"}
	}
	after.seq = doc.Before
	if doc.At != 0 {
		after.at = time.UnixMicro(doc.At).UTC()
	}
	return after, nil
}
