package outboxtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// A Migration creates the service's own tables in the database at a URL. It closes its connections before it returns.
type Migration func(ctx context.Context, databaseURL string) error

// SQL is a [Migration] that executes statements.
func SQL(statements string) Migration {
	return func(ctx context.Context, url string) error {
		return withConn(ctx, url, func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, statements)
			return err
		})
	}
}

// templateMigration fills the database that tests get copies of. It is nil outside of Run.
var templateMigration Migration

// Main is a whole TestMain: it runs the tests, removes their databases, and exits. The migrations run once, after the
// outbox's.
func Main(m *testing.M, migrations ...Migration) { os.Exit(Run(m, migrations...)) }

// Run is [Main] for a TestMain that has more to do. It returns the exit code.
func Run(m *testing.M, migrations ...Migration) int {
	templateMigration = func(ctx context.Context, url string) error {
		if err := withConn(ctx, url, outbox.DefaultSchema.Migrate); err != nil {
			return err
		}
		for i, migrate := range migrations {
			if err := migrate(ctx, url); err != nil {
				return fmt.Errorf("migration %d of TestMain: %w", i+1, err)
			}
		}
		return nil
	}
	return pgtest.Run(m)
}

func newDatabase() (url string, drop func() error, err error) {
	if templateMigration == nil {
		return "", nil, errors.New("add this to the package's tests: func TestMain(m *testing.M) { outboxtest.Main(m) }")
	}
	url, drop, err = pgtest.Clone(templateMigration)
	if errors.Is(err, postgres.ErrNoBinaries) {
		err = errors.New("no Postgres is installed: install the package postgresql (without root, from conda-forge), " +
			"or set JETMESH_TEST_DATABASE_URL to a server whose user may create databases")
	}
	return url, drop, err
}

func withConn(ctx context.Context, url string, do func(context.Context, *pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return do(ctx, conn)
}
