package tablelock

import (
	"regexp"
	"strings"
)

var comments = regexp.MustCompile(`--.*`)

// names matches a list of relations, each with its quoted schema.
const names = `((?:"\w+"\.\w+(?:\s*,\s*)?)+)`

// blocking lists the statements whose locks block writers, weakest mode first. For a few forms, such as "alter table
// … set statistics", the mode is stronger than needed.
var blocking = []struct {
	mode      string
	statement *regexp.Regexp
}{
	{"share", statement(`create (?:unique )?index [^;]*?\bon (?:only )?` + names)},
	{"share row exclusive", statement(`(?:create (?:or replace )?(?:constraint )?trigger [^;]*?\bon|references) ` + names)},
	{"access exclusive", statement(`(?:alter table|drop table|drop index|drop trigger [^;]*?\bon) (?:if exists )?(?:only )?` + names)},
	{"access exclusive", statement(`lock table ` + names + ` in access exclusive mode`)},
}

// storageChange matches a statement that changes only storage parameters. It blocks no writer, but waits for autovacuum.
var storageChange = statement(`alter table ` + names + ` (?:re)?set \([^;()]*\);`)

func statement(pattern string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)\b` + strings.ReplaceAll(pattern, " ", `\s+`))
}

// needs returns the lock mode that sql needs on each relation.
func needs(sql string) map[string]string {
	sql = comments.ReplaceAllString(sql, "")
	modes := map[string]string{}
	for _, match := range storageChange.FindAllStringSubmatch(sql, -1) {
		modes[match[1]] = "share update exclusive"
	}
	sql = storageChange.ReplaceAllString(sql, "")
	for _, b := range blocking {
		for _, match := range b.statement.FindAllStringSubmatch(sql, -1) {
			for name := range strings.FieldsSeq(strings.ReplaceAll(match[1], ",", " ")) {
				modes[name] = b.mode
			}
		}
	}
	return modes
}
