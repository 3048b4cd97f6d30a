package operator

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"
	"time"

	"jetmesh/mesh"
)

// A pagePosition is the last row of a page. The next page starts below it.
type pagePosition struct {
	seq int64
	at  time.Time // the row's sort time; zero if unknown, or if the list is sorted by seq
}

// A cursorDoc is a decoded cursor: the position of the next page and a hash of its filter.
type cursorDoc struct {
	Version int    `json:"v"`
	Before  int64  `json:"s"`
	At      int64  `json:"t,omitempty"` // sort time of the page's last row, in Unix microseconds
	Filter  []byte `json:"f"`
}

// hash identifies a query in its cursors.
func (q *Query) hash() []byte {
	all := *q
	all.CreatedFrom = q.CreatedFrom.UTC()
	all.CreatedTo = q.CreatedTo.UTC()
	all.WrittenFrom = q.WrittenFrom.UTC()
	all.WrittenTo = q.WrittenTo.UTC()
	all.FailedFrom = q.FailedFrom.UTC()
	for _, list := range []*[]string{&all.Statuses, &all.Consumers, &all.Types, &all.AggregateTypes, &all.ErrorCodes, &all.Fingerprints, &all.States} {
		*list = slices.Sorted(slices.Values(*list))
	}
	data, _ := json.Marshal(all) // a Query always encodes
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
