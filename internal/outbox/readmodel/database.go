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
	// Identity returns a comparable value. Databases with equal ones are the same; others may be.
	Identity() any
	// Describe returns a description that differs between databases, and between schemas.
	Describe(context.Context) (string, error)
}

var errOtherDatabase = errors.New("OnReset is not on the database of its handlers")

// checkDatabases returns an error if a handler would neither wait for the emptying nor see the new run.
func (m *Model) checkDatabases(ctx context.Context) error {
	for identity, handlers := range m.handlers.Range {
		if identity == m.Database.Identity() {
			continue
		}
		own, err := m.Database.Describe(ctx)
		if err != nil {
			return err
		}
		theirs, err := handlers.(Database).Describe(ctx)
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
