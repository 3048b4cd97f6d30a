package outbox

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"jetmesh/internal/obs/version"
	"jetmesh/internal/pg/migrationfile"
)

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

// firstReleaseVersion is the newest migration that first-release programs know. They refuse a schema whose table
// schema_version lists a later one. So later migrations are additions, recorded in table schema_addition, and those
// programs keep working. An addition must:
//   - change nothing that programs since its OldestProgram read or write: it only adds tables, indexes, and columns
//     with defaults;
//   - be repeatable ("if not exists", "or replace"): a first-release program that reverts migrations deletes the
//     additions' records, but not their objects;
//   - not prevent dropping the tables of migrations 1 to 3: no view or foreign key may refer to them;
//   - not require a new grant for services;
//   - name each table that it locks as {{schema}}.name, so that package tablelock finds it;
//   - have the whole body of each function that it changes. Migration 38 shows how to keep an operator's settings.
//
// A released migration never changes. The files in internal/schema show the result of all migrations.
const firstReleaseVersion = 3

// oldestProgramPrefix, followed by a version, is the first line of an addition that older programs cannot work with.
const oldestProgramPrefix = "-- oldest program:"

// A Migration is one version of the schema.
type Migration struct {
	Version   int
	Name      string
	Checksum  string    // SHA-256 of the up file, hexadecimal
	AppliedAt time.Time // zero if the migration is not applied
	// OldestProgram is the lowest schema version that a program must know to use a schema with this migration. Older
	// programs refuse the schema.
	OldestProgram int
	Newer         bool // a newer program applied the migration, and this program does not know it
	up, down      string
}

// migrations reads the files NNNN_name.up.sql and NNNN_name.down.sql.
func migrations() ([]Migration, error) {
	ups, err := fs.Glob(migrationFiles, "migrations/*.up.sql")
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
		up, err := fs.ReadFile(migrationFiles, path)
		if err != nil {
			return nil, fmt.Errorf("outbox: read migration %s: %w", path, err)
		}
		down, err := fs.ReadFile(migrationFiles, strings.Replace(path, ".up.", ".down.", 1))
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

// lateIndexesSince is the schema version from which programs build all lateIndexes. A new index raises it.
const lateIndexesSince = 13

// migrationSource returns the SQL from which `jetmesh migrate sql` writes files
// for goose and golang-migrate.
func (s Schema) migrationSource() (migrationfile.Source, error) {
	if err := s.Check(); err != nil {
		return migrationfile.Source{}, err
	}
	all, err := migrations()
	source := migrationfile.Source{Schema: string(s), Setup: s.SQL(createMigrationTables)}
	for _, m := range all {
		source.Migrations = append(source.Migrations, migrationfile.Migration{
			Version: m.Version, Name: m.Name,
			Up: s.SQL(m.up + "\n" + m.insertRecordSQL()), Down: s.SQL(m.down + "\n" + m.deleteRecordSQL() + ";"),
		})
	}
	for _, i := range lateIndexes {
		on := s.SQL("{{schema}}.outbox " + i.columns)
		source.Indexes = append(source.Indexes, migrationfile.Index{Name: i.name, On: on, Since: lateIndexesSince})
	}
	return source, err
}
