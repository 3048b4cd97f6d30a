package migration

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"jetmesh/internal/pg/migrationfile"
)

// baseVersion is the last migration that is recorded in table schema_version. Later ones are additions, recorded in
// table schema_addition. An addition must:
//   - keep all stored data, or convert it. Only SQL here reaches the users of other migration tools;
//   - be repeatable ("if not exists", "or replace"), because a dump of the schema alone lacks the records;
//   - name each table that it locks as {{schema}}.name, so that package tablelock finds it;
//   - have the whole body of each function that it changes. Migration 38 shows how to keep an operator's settings;
//   - begin with oldestProgramPrefix, unless the programs that know the version before it can still use the schema.
//
// A released migration never changes. The files of package schema show the result of all migrations.
const baseVersion = 3

// oldestProgramPrefix, followed by a version, is the first line of an addition that shuts out the programs below that
// version. Such an addition is refused while a relay runs. Its second line is a comment that says what changes, which
// `jetmesh setup --dry-run` prints.
const oldestProgramPrefix = "-- oldest program:"

// A Migration is an outbox.Migration, which documents the fields, with the text of its two files.
type Migration struct {
	Version        int
	Name, Checksum string
	Summary        string
	AppliedAt      time.Time
	OldestProgram  int
	Newer          bool
	up, down       string
}

func (m Migration) pending() bool { return m.AppliedAt.IsZero() }

// readFiles reads the files NNNN_name.up.sql and NNNN_name.down.sql.
func (mg Migrator) readFiles() ([]Migration, error) {
	ups, err := fs.Glob(mg.Files, "migrations/*.up.sql")
	if err != nil {
		return nil, fmt.Errorf("outbox: list migrations: %w", err)
	}
	var all []Migration
	for i, path := range ups {
		base := strings.TrimSuffix(strings.TrimPrefix(path, "migrations/"), ".up.sql")
		number, name, _ := strings.Cut(base, "_")
		version, err := strconv.Atoi(number)
		if err != nil || version != i+1 {
			return nil, fmt.Errorf("outbox: migration file %s is out of sequence", path)
		}
		up, err := fs.ReadFile(mg.Files, path)
		if err != nil {
			return nil, fmt.Errorf("outbox: read migration %s: %w", path, err)
		}
		down, err := fs.ReadFile(mg.Files, strings.Replace(path, ".up.", ".down.", 1))
		if err != nil {
			return nil, fmt.Errorf("outbox: read migration %s: %w", path, err)
		}
		sum := sha256.Sum256(up)
		m := Migration{Version: version, Name: name, Checksum: hex.EncodeToString(sum[:]), OldestProgram: min(version, baseVersion), up: string(up), down: string(down)}
		first, rest, _ := strings.Cut(m.up, "\n")
		if stated, ok := strings.CutPrefix(first, oldestProgramPrefix); ok {
			m.OldestProgram, err = strconv.Atoi(strings.TrimSpace(stated))
			if err != nil || m.OldestProgram < baseVersion || m.OldestProgram > version {
				return nil, fmt.Errorf("outbox: migration file %s: the oldest program must be a version from %d to %d, not%s", path, baseVersion, version, stated)
			}
			second, _, _ := strings.Cut(rest, "\n")
			m.Summary = strings.TrimPrefix(second, "-- ")
			m.up = refuseRunningRelay + m.up
		}
		all = append(all, m)
	}
	return all, nil
}

// Source returns the SQL from which `jetmesh migrate sql` writes files for goose and golang-migrate.
func (mg Migrator) Source() (migrationfile.Source, error) {
	if err := mg.Schema.Check(); err != nil {
		return migrationfile.Source{}, err
	}
	all, err := mg.readFiles()
	source := migrationfile.Source{Schema: string(mg.Schema), Setup: mg.Schema.SQL(createMigrationTables), Indexes: mg.Indexes}
	for _, m := range all {
		source.Migrations = append(source.Migrations, migrationfile.Migration{
			Version: m.Version, Name: m.Name,
			Up: mg.Schema.SQL(m.up + "\n" + m.insertRecordSQL()), Down: mg.Schema.SQL(m.down + "\n" + m.deleteRecordSQL() + ";"),
		})
	}
	return source, err
}
