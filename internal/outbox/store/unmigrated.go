package store

import (
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/pg/pooler"
)

// MigrateCommand is the command that brings this schema up to date.
func (s Schema) MigrateCommand() string {
	if s == DefaultSchema {
		return "`jetmesh migrate up`"
	}
	return "`jetmesh migrate up --schema " + string(s) + "`"
}

// ExplainMissing adds the remedy to an error about a part of the schema that does not exist, or about a prepared
// statement behind a pooler. Other errors pass unchanged.
func (s Schema) ExplainMissing(err error) error {
	switch SQLState(err) {
	case pgerrcode.InvalidSchemaName, pgerrcode.UndefinedTable, pgerrcode.UndefinedColumn, pgerrcode.UndefinedFunction:
		return &unmigratedError{err, &SchemaError{fmt.Sprintf("schema %s lacks migrations: run %s", string(s), s.MigrateCommand())}}
	}
	return pooler.Explain(err)
}

type unmigratedError struct {
	cause  error
	schema *SchemaError
}

func (e *unmigratedError) Error() string   { return e.schema.Reason + ": " + e.cause.Error() }
func (e *unmigratedError) Unwrap() []error { return []error{e.cause, e.schema} }

// ErrSchema is outbox.ErrSchema.
var ErrSchema = errors.New("outbox: the schema differs from the program's")

// A SchemaError says how the schema in the database differs from the program's.
type SchemaError struct{ Reason string }

func (e *SchemaError) Is(target error) bool { return target == ErrSchema }
func (e *SchemaError) Error() string        { return "outbox: " + e.Reason }
