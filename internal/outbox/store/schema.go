package store

import (
	"fmt"
	"regexp"
	"strings"
)

// A Schema is the name of the Postgres schema that holds an outbox.
type Schema string

var schemaName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,47}$`)

// Check returns an error unless the name is safe to use in SQL and in the name of a notification channel.
func (s Schema) Check() error {
	if !schemaName.MatchString(string(s)) || strings.HasPrefix(string(s), "pg_") {
		return fmt.Errorf("outbox: schema must be 1 to 48 of a-z 0-9 _, begin with no digit and not with pg_; it is %.80q", string(s))
	}
	return nil
}

// SQL replaces each {{schema}} in a statement with the quoted name.
func (s Schema) SQL(statement string) string {
	return strings.ReplaceAll(statement, "{{schema}}", `"`+string(s)+`"`)
}

// Channel returns the notification channel on which a sleeping relay listens.
func (s Schema) Channel() string { return string(s) + "_outbox" }

// The payloads of notifications. Any other may also announce a replay: it is empty for a replay, and for the SQL
// function write.
const (
	PublishedNotice = "published"
	WrittenNotice   = "written"
)

// DefaultSchema is outbox.DefaultSchema.
const DefaultSchema Schema = "mesh"
