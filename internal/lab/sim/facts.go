package sim

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/doctor"
)

// facts are what the handlers have seen and what the admin servers say, at one moment.
type facts struct {
	runs     []run
	launches []serviceStart
	starts   []serviceStart
	effects  []effect // in the order in which each reader had them
	rows     map[*database][]client.Event
	letters  []client.DeadLetter
	findings func() []doctor.Finding // runs doctor at its first call

	waiting []string    // why work waits for an operator
	unmet   []Violation // rules of a mesh at rest that do not hold yet
}

// An effect is a row that a handler has committed, or a successful run of a handler without a database.
type effect struct {
	Reader, Mark string
	Edited       bool
	Amount       int
	At           time.Time
}

const insertEffect = `insert into effect (reader, mark, edited, amount, at) values ($1, $2, $3, $4, $5)`

func (db *database) effects() []effect {
	rows, _ := db.pool.Query(within(time.Minute), `select reader, mark, edited, amount, at from effect order by n`)
	return must(pgx.CollectRows(rows, pgx.RowToStructByPos[effect]))
}

// observe returns the facts that need no admin server.
func (w *world) observe() *facts {
	f := &facts{rows: map[*database][]client.Event{}, findings: sync.OnceValue(w.findings)}
	for _, db := range w.allDatabases() {
		f.effects = append(f.effects, db.effects()...)
	}
	w.journal.add(func(j *journal) {
		f.launches = slices.Clone(j.launches)
		f.starts = slices.Clone(j.starts)
		for _, r := range j.runs {
			f.runs = append(f.runs, *r)
		}
	})
	for _, r := range f.runs {
		if reader := w.reader(r.reader); r.succeeded && reader != nil && !reader.once {
			f.effects = append(f.effects, effect{Reader: r.reader, Mark: r.Mark, Edited: r.Edited, At: r.ended})
		}
	}
	return f
}

func (w *world) gather() *facts {
	rows := map[*database][]client.Event{}
	var errs error
	for _, db := range w.databases {
		list, err := all(w.admin(db).Events(within(time.Minute)))
		rows[db] = list
		errs = errors.Join(errs, err)
	}
	letters, err := all(w.admin(w.databases[0]).DeadLetters(within(time.Minute)))
	f := w.observe() // last, so that it has every success that the rows show
	f.rows, f.letters = rows, letters
	w.checks("answer", false, "lists")
	if err := errors.Join(errs, err); err != nil {
		f.expect("answer", "admin", "the lists cannot be read: %v", err)
	}
	return f
}

func all[T any](items iter.Seq2[T, error]) (list []T, err error) {
	for item, err := range items {
		if err != nil {
			return list, err
		}
		list = append(list, item)
	}
	return list, nil
}

// expect notes a rule of a mesh at rest that does not hold yet.
func (f *facts) expect(rule, subject, format string, args ...any) {
	f.unmet = append(f.unmet, Violation{rule, subject, fmt.Sprintf(format, args...)})
}

// awaitWork reports whether work is still missing, so that further rules of a mesh at rest cannot be judged. A wrong
// diagnosis does not count, or it would hide those rules.
func (f *facts) awaitWork() bool {
	return slices.ContainsFunc(f.unmet, func(v Violation) bool { return v.Rule == "stuck" || v.verdict() == Broken })
}

func (f *facts) effectsOf(reader, mark string) []effect {
	return filter(f.effects, func(e effect) bool { return e.Reader == reader && e.Mark == mark })
}

func (f *facts) runsOf(reader, mark string) []run {
	return filter(f.runs, func(r run) bool { return r.reader == reader && r.Mark == mark })
}

func (f *facts) outcome() (lines []string) {
	for _, e := range f.effects {
		lines = append(lines, e.Reader+" "+e.Mark)
	}
	slices.Sort(lines)
	return lines
}

func filter[T any](list []T, keep func(T) bool) (kept []T) {
	for _, v := range list {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

func exhausted(row client.Event) bool {
	return row.Status == client.EventStatusFailed && row.NextRetryAt.IsZero() && !row.Held
}

func settled(row client.Event) bool {
	return row.Status == client.EventStatusDispatched || row.Status == client.EventStatusSkipped
}
