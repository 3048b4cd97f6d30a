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

// firstReleaseVersion is the newest migration that programs of release 0.1 know. They refuse a schema whose table
// schema_version lists a later one. So later migrations are additions, recorded in table schema_addition, and those
// programs keep working. An addition must:
//   - change nothing that programs since its OldestProgram read or write: it only adds tables, indexes, and columns
//     with defaults;
//   - be repeatable ("if not exists", "or replace"): a program of release 0.1 that reverts migrations deletes the
//     additions' records, but not their objects. A dump of the schema alone lacks the records too;
//   - not prevent dropping the tables of migrations 1 to 3: no view or foreign key may refer to them;
//   - not require a new grant for services;
//   - name each table that it locks as {{schema}}.name, so that package tablelock finds it;
//   - have the whole body of each function that it changes. Migration 38 shows how to keep an operator's settings.
//
// A released migration never changes. The files of package schema show the result of all migrations.
const firstReleaseVersion = 3

// oldestProgramPrefix, followed by a version, is the first line of an addition that older programs cannot work with.
const oldestProgramPrefix = "-- oldest program:"

// A Migration is an outbox.Migration, which documents the fields, with the text of its two files.
type Migration struct {
	Version        int
	Name, Checksum string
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
		m := Migration{Version: version, Name: name, Checksum: hex.EncodeToString(sum[:]), OldestProgram: min(version, firstReleaseVersion), up: string(up), down: string(down)}
		first, _, _ := strings.Cut(m.up, "\n")
		if stated, ok := strings.CutPrefix(first, oldestProgramPrefix); ok {
			m.OldestProgram, err = strconv.Atoi(strings.TrimSpace(stated))
			if err != nil || m.OldestProgram < firstReleaseVersion || m.OldestProgram > version {
				return nil, fmt.Errorf("outbox: migration file %s: the oldest program must be a version from %d to %d, not%s", path, firstReleaseVersion, version, stated)
			}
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
