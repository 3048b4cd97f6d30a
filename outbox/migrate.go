package outbox

import (
	"context"
	"database/sql"
	"embed"
	"fmt"
	"io/fs"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/obs/version"
	"jetmesh/internal/outbox/migration"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/migrationfile"
)

// MinPostgresVersion is the oldest supported major version of Postgres, the first with gen_random_uuid and
// pg_current_xact_id built in.
const MinPostgresVersion = 13

//go:embed migrations/*.sql
var embedded embed.FS

// migrationFiles holds the folder migrations. Tests replace it to add migrations.
var migrationFiles fs.FS = embedded

func init() {
	ups, err := fs.Glob(embedded, "migrations/*.up.sql")
	if err != nil {
		panic(err) // Glob fails only for a malformed pattern
	}
	version.Schema = len(ups)
}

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

// A SchemaError says how the schema in the database differs from the program's.
type SchemaError struct{ Reason string }

func (e *SchemaError) Error() string { return "outbox: " + e.Reason }

func (s Schema) migrator() migration.Migrator {
	return migration.Migrator{
		Schema:             store.Schema(s),
		Files:              migrationFiles,
		Indexes:            s.lateIndexes(),
		MinPostgresVersion: MinPostgresVersion,
		Command:            s.migrateCommand(),
		SchemaError:        func(reason string) error { return &SchemaError{reason} },
		IsMetaEmpty:        s.isMetaEmpty,
		RepairMeta:         s.repairMeta,
	}
}

// Migrate brings the schema to the newest version, see [Schema.Migrate].
func Migrate(ctx context.Context, conn *pgx.Conn) error { return DefaultSchema.Migrate(ctx, conn) }

// Migrate creates the schema and applies every missing migration, each in its own transaction. Many processes may call
// it at once: an advisory lock makes them take turns. It returns an error if the applied migrations differ from this
// program's, and leaves a newer program's migrations alone. If table meta is empty, it restores the table's row, or
// returns [ErrMetaEmpty] if the outbox has events. It also completes a schema that was loaded from a dump without rows.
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
	return s.migrator().Up(ctx, conn)
}

// MigrateSQL is [Migrate] for database/sql. It takes one connection of db, and closes that afterwards.
func MigrateSQL(ctx context.Context, db *sql.DB) error { return DefaultSchema.MigrateSQL(ctx, db) }

// MigrateSQL is [MigrateSQL] for this schema.
func (s Schema) MigrateSQL(ctx context.Context, db *sql.DB) error {
	return s.migrator().UpSQL(ctx, db)
}

// MigrateDown reverts the migrations above version, newest first. Version 0 reverts all of them and deletes the events.
// Unless force is set, it refuses to delete unsettled events, or unfinished sagas or flows. It always refuses to revert
// a migration of a newer program. To go back by a release, restore a backup instead.
func (s Schema) MigrateDown(ctx context.Context, conn *pgx.Conn, version int, force bool) error {
	return s.migrator().Down(ctx, conn, version, force)
}

// MigrationStatus lists all migrations and when they were applied, including those of a newer program. It writes
// nothing. It returns a [SchemaError] if this program cannot use the schema.
func (s Schema) MigrationStatus(ctx context.Context, conn *pgx.Conn) ([]Migration, error) {
	found, err := s.migrator().Status(ctx, conn)
	var all []Migration
	for _, m := range found {
		all = append(all, Migration{Version: m.Version, Name: m.Name, Summary: m.Summary, Checksum: m.Checksum, AppliedAt: m.AppliedAt, OldestProgram: m.OldestProgram, Newer: m.Newer})
	}
	return all, err
}

// ValidateMigrations returns an error unless this program can use the schema: all its migrations are applied, table
// meta has its row, and no migration requires a newer program.
func (s Schema) ValidateMigrations(ctx context.Context, conn *pgx.Conn) error {
	all, err := s.MigrationStatus(ctx, conn)
	if err != nil {
		return err
	}
	for _, m := range all {
		if m.AppliedAt.IsZero() {
			return &SchemaError{fmt.Sprintf("migration %d (%s) is not applied to schema %s: run %s", m.Version, m.Name, string(s), s.migrateCommand())}
		}
	}
	return s.checkMeta(ctx, conn)
}

// MigrationSQL returns the SQL of all migrations above version, for use with another migration tool. The SQL records
// the migrations as Migrate does.
func (s Schema) MigrationSQL(version int) (string, error) {
	return s.migrator().Script(version)
}

// MigrationSource returns the SQL from which `jetmesh migrate sql` writes files for goose and golang-migrate.
func (s Schema) MigrationSource() (migrationfile.Source, error) { return s.migrator().Source() }
