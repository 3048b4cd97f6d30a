package migrationfile

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A folder is what a folder of migrations holds already.
type folder struct {
	last    string // the file with the highest number
	number  int64  // that number
	digits  int    // its width, with leading zeros
	version int    // the newest version of the schema that a file leads to
	foreign string // a file in the other tool's format
}

var (
	numberedName = regexp.MustCompile(`^(\d+)_.*\.(?:sql|go)$`)
	ownName      = regexp.MustCompile(`^\d+_jetmesh-(\w+)-v(\d+)-`)
)

func readFolder(dir, schema string, format Format) (f folder, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	for _, entry := range entries {
		name := entry.Name()
		numbered := numberedName.FindStringSubmatch(name)
		if numbered == nil {
			continue
		}
		if number, err := strconv.ParseInt(numbered[1], 10, 64); err == nil && number > f.number {
			f.last = name
			f.number = number
			f.digits = len(numbered[1])
		}
		paired := strings.HasSuffix(name, ".up.sql") || strings.HasSuffix(name, ".down.sql")
		if strings.HasSuffix(name, ".sql") && paired != (format == GolangMigrate) {
			f.foreign = name
		}
		if own := ownName.FindStringSubmatch(name); own != nil && own[1] == schema {
			version, _ := strconv.Atoi(own[2]) // a number that is too long counts as the largest
			f.version = max(f.version, version)
		}
	}
	return f, nil
}

// timestamp is the form of the numbers that both tools give new files by default.
const timestamp = "20060102150405"

// next returns the number that follows another. After a timestamp, that is a timestamp no earlier than notBefore.
func next(number int64, notBefore time.Time) int64 {
	t, err := time.Parse(timestamp, strconv.FormatInt(number, 10))
	if err != nil {
		return number + 1
	}
	t = t.Add(time.Second)
	if t.Before(notBefore) {
		t = notBefore.UTC()
	}
	number, _ = strconv.ParseInt(t.Format(timestamp), 10, 64) // 14 digits
	return number
}
