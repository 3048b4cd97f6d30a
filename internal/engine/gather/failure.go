package gather

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"

	"jetmesh/mesh/event"
)

// A note is an event's inbox note in a transaction that the handler has opened itself.
type note struct {
	tx  driver.Tx
	xid string // Postgres's id of tx; empty if the insert failed
}

// Fail makes err the result of the seat's event. nil takes that back.
func (s *Seat) Fail(err error) {
	b := s.batch
	b.failing.Lock()
	defer b.failing.Unlock()
	if !b.undone { // later errors may only be the rollback's doing
		s.failure = err
	}
	if err != nil {
		s.undoNoteLocked()
	}
}

// Failure returns the error last given to [Seat.Fail].
func (s *Seat) Failure() error {
	s.batch.failing.Lock()
	defer s.batch.failing.Unlock()
	return s.failure
}

// Noted records that the handler has put the event's inbox note into tx. If the event fails, tx is rolled back: its
// retry would find the note, and succeed without an effect.
func (s *Seat) Noted(tx driver.Tx, xid string) {
	s.batch.failing.Lock()
	defer s.batch.failing.Unlock()
	s.note = (note{tx, xid})
	if s.failure != nil {
		s.undoNoteLocked()
	}
}

func (s *Seat) undoNoteLocked() {
	if s.note.tx != nil && !errors.Is(s.note.tx.Rollback(), sql.ErrTxDone) { // any other error ends the transaction too
		s.batch.undone = true
	}
}

// checkNotes corrects the handler's result for the notes in its own transactions.
func (b *batch) checkNotes(err error) error {
	b.failing.Lock()
	defer b.failing.Unlock()
	if b.undone && (err == nil || errors.Is(err, sql.ErrTxDone)) {
		return ErrUndone
	}
	if err != nil {
		return err
	}
	committed := map[string]bool{}
	for _, s := range b.called {
		if s.note.xid != "" && s.failure == nil {
			committed[s.note.xid] = true
		}
	}
	for _, s := range b.called {
		if s.failure != nil && committed[s.note.xid] {
			s.failure = event.Permanent(fmt.Errorf("the event was failed after its transaction had committed the note of FirstDelivery, so a replay would "+
				"skip it: call Fail before the commit, and repeat the event with `jetmesh subs resend --forget-notes`: %v", s.failure))
		}
	}
	return nil
}
