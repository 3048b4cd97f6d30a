package migrationfile

import "fmt"

// A Format is a migration tool.
type Format string

// The supported tools.
const (
	Goose         Format = "goose"
	GolangMigrate Format = "golang-migrate"
)

// digits returns the width of the numbers that the tool's own create command writes.
func (f Format) digits() int {
	if f == Goose {
		return 5
	}
	return 6
}

type file struct{ name, text string }

// files returns a step's files. Their names start with base.
func (f Format) files(base, schema string, s step) []file {
	head := fmt.Sprintf("-- jetmesh: schema %s, version %d, %s. Written by `jetmesh migrate sql`; do not edit.\n", schema, s.version, s.name)
	if f == GolangMigrate { // sends a file as one query, which is one transaction if it has several statements
		return []file{{base + ".up.sql", head + s.up}, {base + ".down.sql", head + s.down}}
	}
	if s.noTransaction {
		head += "-- +goose NO TRANSACTION\n"
	}
	text := head + "\n-- +goose Up\n" + gooseStatement(s.prepare) + gooseStatement(s.up) + "\n-- +goose Down\n" + gooseStatement(s.down)
	return []file{{base + ".sql", text}}
}

// gooseStatement keeps goose from splitting SQL at the semicolons in a function's body.
func gooseStatement(sql string) string {
	if sql == "" {
		return ""
	}
	return "-- +goose StatementBegin\n" + sql + "-- +goose StatementEnd\n"
}
