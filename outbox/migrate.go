package outbox

import (
	"context"
	"database/sql"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/migrationfile"
)

// A Migration is one version of the schema.
type Migration struct {
	Version   int
	Name      string
	Summary   string    // what changes; only for a migration that earlier programs cannot work with
	Checksum  string    // SHA-256 of the up file, hexadecimal
	AppliedAt time.Time // zero if the migration is not applied
	// OldestProgram is the lowest schema version that a program must know to use a schema with this migration. Older
	// programs refuse the schema.
	OldestProgram int
	Newer         bool // a newer program applied the migration, and this program does not know it
}

// ErrSchema is in the error of a call that finds the schema in the database to differ from the program's.
var ErrSchema = store.ErrSchema

// Migrate brings the schema to the newest version, see [Schema.Migrate].
func Migrate(ctx context.Context, conn *pgx.Conn) error { return DefaultSchema.Migrate(ctx, conn) }

// Migrate creates the schema and applies every missing migration, each in its own transaction. Many processes may call
// it at once: an advisory lock makes them take turns. It returns an error if the applied migrations differ from this
// program's, and leaves a newer program's migrations alone. If table meta is empty, it restores the table's row, or
// returns an error if the outbox has events. It also completes a schema that was loaded from a dump without rows.
//
// A migration that earlier programs cannot work with fails while a relay is running. Migrate first waits five seconds for
// that relay's lease to end, in case the relay was killed.
//
// A migration waits at most half a second for the tables that it changes, since writers queue behind it. If one stays in
// use, the migration lets them pass and tries again, until ctx ends.
//
// It then builds missing indexes without blocking writers. That takes a minute or two per million events, and waits for
// older transactions. After an interruption, the next Migrate continues.
//
// Migrate works through a pooler such as PgBouncer, and leaves no setting or lock on the connection. Only building an
// index on a large outbox needs a session: through a pooler in transaction mode, Migrate returns an error for that step.
//
// If it waits for another migration or a table for over a second, it logs the Postgres process in its way. It uses the
// context's logger (see zerolog's Logger.WithContext), or else writes to stderr.
func (s Schema) Migrate(ctx context.Context, conn *pgx.Conn) error {
	return operator.Schema(s).Migrator().Up(ctx, conn)
}

// MigrateSQL is [Migrate] for database/sql. It takes one connection of db, and closes that afterwards.
func MigrateSQL(ctx context.Context, db *sql.DB) error { return DefaultSchema.MigrateSQL(ctx, db) }

// MigrateSQL is [MigrateSQL] for this schema.
func (s Schema) MigrateSQL(ctx context.Context, db *sql.DB) error {
	return operator.Schema(s).Migrator().UpSQL(ctx, db)
}

// MigrateDown reverts the migrations above version, newest first. Version 0 reverts all of them and deletes the events.
// Unless force is set, it refuses to delete unsettled events, or unfinished sagas or flows. It always refuses to revert
// a migration of a newer program. To go back by a release, restore a backup instead.
func (s Schema) MigrateDown(ctx context.Context, conn *pgx.Conn, version int, force bool) error {
	return operator.Schema(s).Migrator().Down(ctx, conn, version, force)
}

// MigrationStatus lists all migrations and when they were applied, including those of a newer program. It writes
// nothing. It returns [ErrSchema] if this program cannot use the schema.
func (s Schema) MigrationStatus(ctx context.Context, conn *pgx.Conn) ([]Migration, error) {
	found, err := operator.Schema(s).Migrator().Status(ctx, conn)
	var all []Migration
	for _, m := range found {
		all = append(all, Migration{Version: m.Version, Name: m.Name, Summary: m.Summary, Checksum: m.Checksum, AppliedAt: m.AppliedAt, OldestProgram: m.OldestProgram, Newer: m.Newer})
	}
	return all, err
}

// MigrationSQL returns the SQL of all migrations above version, for use with another migration tool. The SQL records
// the migrations as Migrate does.
func (s Schema) MigrationSQL(version int) (string, error) {
	return operator.Schema(s).Migrator().Script(version)
}

// MigrationSource returns the SQL from which `jetmesh migrate sql` writes files for goose and golang-migrate.
func (s Schema) MigrationSource() (migrationfile.Source, error) {
	return operator.Schema(s).Migrator().Source()
}

// ValidateMigrations returns an error unless this program can use the schema: all its migrations are applied, table
// meta has its row, and no migration requires a newer program.
func (s Schema) ValidateMigrations(ctx context.Context, conn *pgx.Conn) error {
	return operator.Schema(s).ValidateMigrations(ctx, conn)
}
