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
)

//go:embed migrations/*.sql
var embedded embed.FS

// migrationFiles has the folder migrations; tests add to it.
var migrationFiles fs.FS = embedded

func init() {
	ups, err := fs.Glob(embedded, "migrations/*.up.sql")
	if err != nil {
		panic(err) // the pattern is wrong
	}
	version.Schema = len(ups)
}

// lastFirstRelease is the newest migration that programs of the first release know. They refuse a schema whose table
// schema_version lists any other. Migrations after it are additions, recorded in a table of their own, and these programs
// work on beside them. Therefore an addition
//   - leaves everything that programs since its oldest program read and write as it is: it adds tables, indexes, and columns
//     with defaults;
//   - can be applied again (if not exists, or replace): when a program of the first release takes back migrations, it
//     deletes the records of the additions, not what they made;
//   - keeps nobody from dropping the tables of migrations 1 to 3: no view and no foreign key refers to them;
//   - gives services no table that they must use without a new grant.
const lastFirstRelease = 3

// oldestProgramPrefix begins the first line of an addition that not every program can work with. A version follows.
const oldestProgramPrefix = "-- oldest program:"

// A Migration is one version of the schema.
type Migration struct {
	Version   int
	Name      string
	Checksum  string    // SHA-256 of the up file, hexadecimal
	AppliedAt time.Time // zero: not applied
	// OldestProgram is the version that a program must know at least to use a schema with this migration. Programs that are
	// older refuse the schema.
	OldestProgram int
	Newer         bool // this program does not know it: a newer one has applied it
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
		m := Migration{Version: version, Name: name, Checksum: hex.EncodeToString(sum[:]), OldestProgram: min(version, lastFirstRelease), up: string(up), down: string(down)}
		first, _, _ := strings.Cut(m.up, "\n")
		if stated, ok := strings.CutPrefix(first, oldestProgramPrefix); ok {
			m.OldestProgram, err = strconv.Atoi(strings.TrimSpace(stated))
			if err != nil || m.OldestProgram < lastFirstRelease || m.OldestProgram > version {
				return nil, fmt.Errorf("outbox: migration file %s: the oldest program must be a version from %d to %d, not%s", path, lastFirstRelease, version, stated)
			}
		}
		all = append(all, m)
	}
	return all, nil
}
