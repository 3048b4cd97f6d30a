package readmodel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"
)

// A Database is the database and schema of a handler, or of the function that empties the read model.
type Database interface {
	// SetReadModel makes the handler call [Model.Enter].
	SetReadModel(*Model)
	// Client returns a comparable value. Databases with equal ones are the same; others may be.
	Client() any
	// Identify returns a description that differs between databases, and between schemas.
	Identify(context.Context) (string, error)
}

var errOtherDatabase = errors.New("OnReset is not on the database of its handlers")

// checkDatabases returns an error if a handler would neither wait for the emptying nor see the new run.
func (m *Model) checkDatabases(ctx context.Context) error {
	for client, handlers := range m.handlers.Range {
		if client == m.Database.Client() {
			continue
		}
		own, err := m.Database.Identify(ctx)
		if err != nil {
			return err
		}
		theirs, err := handlers.(Database).Identify(ctx)
		if err != nil {
			return err
		}
		if own != theirs {
			return fmt.Errorf("%w: it uses %s, and a handler of %s uses %s. Make both with one outbox client", errOtherDatabase, own, m.Consumer, theirs)
		}
	}
	return nil
}

// warnOfOtherDatabase logs the mistake once, long before a reset is needed. The handlers work in spite of it.
func (m *Model) warnOfOtherDatabase(ctx context.Context, log zerolog.Logger) {
	if m.checked {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	err := m.checkDatabases(ctx)
	m.checked = err == nil
	if errors.Is(err, errOtherDatabase) {
		m.checked = true
		log.Error().Err(err).Str("consumer", m.Consumer).Msg("the read model cannot be reset: give OnReset the client of its handlers")
	}
}
