package outbox

import (
	"slices"
	"time"

	"jetmesh/internal/outbox/store"
)

// A wake-up has a short timeout, because it delays the reply to COMMIT, and a migration may hold a lock on meta.
const (
	wakeTimeout = time.Second
	limitWakeUp = `set local lock_timeout = '1s'; `
)

// awakeFor is how long a writer takes a relay that it has seen awake to be so. A relay that falls asleep meanwhile
// still polls a few times.
const awakeFor = 20 * time.Millisecond

// A wakeUp is a notification that a schema's relay may need after the transaction commits.
type wakeUp struct {
	schema Schema
	notice string
	asleep bool      // as the latest insert has found the relay
	seen   time.Time // when that insert began
}

type wakeUps []wakeUp

func (list *wakeUps) add(w wakeUp) {
	i := slices.IndexFunc(*list, func(known wakeUp) bool { return known.schema == w.schema && known.notice == w.notice })
	if i < 0 {
		*list = append(*list, w)
		return
	}
	(*list)[i] = w
}

// statements returns the SQL that wakes the relays. It is empty if each was seen awake just now, as under load.
func (list wakeUps) statements() (statements []string) {
	for _, w := range list {
		switch {
		case time.Since(w.seen) > awakeFor:
			statements = append(statements, w.schema.SQL(`select pg_notify('`+store.Schema(w.schema).Channel()+`', '`+w.notice+`') from `+store.WriterState+` where relay_asleep`))
		case w.asleep: // unlike a select, notify needs no plan
			statements = append(statements, `notify "`+store.Schema(w.schema).Channel()+`", '`+w.notice+`'`)
		}
	}
	return statements
}
