package operator

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/obs/version"
	"jetmesh/internal/outbox/migration"
	"jetmesh/internal/outbox/schema"
	"jetmesh/internal/outbox/store"
)

// MinPostgresVersion is the oldest supported major version of Postgres, the first with gen_random_uuid and
// pg_current_xact_id built in.
const MinPostgresVersion = 13

// migrationFiles holds the folder migrations. Tests replace it to add migrations.
var migrationFiles fs.FS = schema.Migrations

// Migrator returns the migrator of this schema.
func (s Schema) Migrator() migration.Migrator {
	return migration.Migrator{
		Schema:             store.Schema(s),
		Files:              migrationFiles,
		Indexes:            s.lateIndexes(),
		MinPostgresVersion: MinPostgresVersion,
		Command:            store.Schema(s).MigrateCommand(),
		SchemaError:        func(reason string) error { return &store.SchemaError{Reason: reason} },
		IsMetaEmpty:        s.isMetaEmpty,
		RepairMeta:         s.repairMeta,
	}
}

// ValidateMigrations returns an error unless this program can use the schema: all its migrations are applied, table
// meta has its row, and no migration requires a newer program.
func (s Schema) ValidateMigrations(ctx context.Context, conn *pgx.Conn) error {
	all, err := s.Migrator().Status(ctx, conn)
	if err != nil {
		return err
	}
	for _, m := range all {
		if m.AppliedAt.IsZero() {
			return &store.SchemaError{Reason: fmt.Sprintf("migration %d (%s) is not applied to schema %s: run %s", m.Version, m.Name, string(s), store.Schema(s).MigrateCommand())}
		}
	}
	return s.checkMeta(ctx, conn)
}

func init() {
	ups, err := fs.Glob(schema.Migrations, "migrations/*.up.sql")
	if err != nil {
		panic(err) // Glob fails only for a malformed pattern
	}
	version.Schema = len(ups)
}
