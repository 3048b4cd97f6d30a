package trace

import (
	"fmt"
	"strings"

	"github.com/google/uuid"

	"jetmesh/admin/internal/problem"
	"jetmesh/internal/text/input"
)

// maxSplits bounds the aggregates that one text is taken for. Each costs a few queries.
const maxSplits = 4

// A reading is one thing that a searched text may mean: any id, or with a type, only that of an aggregate.
type reading struct{ id, aggregateType string }

// readingsOf returns what a text may mean. The first reading that finds something counts, so the text as given comes
// first: an id may be a UUID in upper case, or contain a slash. Views print an aggregate as "order/O-1" or "order O-1".
func readingsOf(text string) []reading {
	all := []reading{{id: text}}
	if id := input.ID(text); id != text {
		return append(all, reading{id: id})
	}
	for i := 1; i < len(text)-1 && len(all) <= maxSplits; i++ {
		if text[i] == '/' || text[i] == ' ' {
			all = append(all, reading{id: text[i+1:], aggregateType: text[:i]})
		}
	}
	return all
}

func (r reading) onlyAggregate() bool { return r.aggregateType != "" }

// selectors returns the lookups of a reading, besides that by a record's own id.
func (r reading) selectors() []selector {
	if r.onlyAggregate() {
		return []selector{{aggregateType: r.aggregateType, aggregateID: r.id}}
	}
	return []selector{{key: r.id}, {aggregateID: r.id}, {traceID: r.id}}
}

// mayBeRecord reports whether the reading may be the own id of an event, command, saga or flow.
func (r reading) mayBeRecord() bool {
	id, err := uuid.Parse(r.id)
	return !r.onlyAggregate() && err == nil && id.String() == r.id
}

const searchAdvice = "give a whole id, or an aggregate such as order/O-1, or search payloads with `jetmesh events ls --payload-text`"

// notFound says what was searched for a text, and what to try. withheld lists the parts that the caller may not view.
func notFound(text string, withheld []string) error {
	if len(withheld) > 0 {
		return fmt.Errorf("%w: nothing that the token may see has the id, key, aggregate id or trace id %.300q; %s; also not searched: %s",
			problem.ErrNotFound, text, searchAdvice, strings.Join(withheld, ", "))
	}
	return fmt.Errorf("%w: no event, command or saga has the id, key, aggregate id or trace id %.300q; %s", problem.ErrNotFound, text, searchAdvice)
}
