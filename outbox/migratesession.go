package outbox

import (
	"context"
	"fmt"

	"jetmesh/internal/pg/anydriver"
)

// migrationSettings are the session settings for migrating. They disable timeouts, because waiting for another
// migration or building an index takes minutes. A migration that could block writers sets its own lock_timeout.
const migrationSettings = `{"statement_timeout": "0", "lock_timeout": "0", "transaction_timeout": "0", "idle_session_timeout": "0",
	"idle_in_transaction_session_timeout": "0", "default_transaction_isolation": "read committed", "standard_conforming_strings": "on"}`

// swapSettings applies the settings that the server knows, and returns their former values.
const swapSettings = `
with former as materialized (select key, value, current_setting(key, true) as was from json_each_text($1::text::json))
select json_object_agg(key, was)::text, count(set_config(key, value, false)) from former where was is not null`

// withMigrationSettings runs do with migrationSettings, then restores the connection's settings.
func withMigrationSettings(ctx context.Context, conn anydriver.Conn, do func() error) error {
	var former string
	if err := anydriver.QueryRow(ctx, conn, swapSettings, []any{migrationSettings}, &former, new(int)); err != nil {
		return fmt.Errorf("outbox: set up the session for migrations: %w", err)
	}
	err := do()
	// If do has failed, a failure here only repeats that the connection is broken.
	if _, restoreErr := conn.Exec(context.WithoutCancel(ctx), swapSettings, former); restoreErr != nil && err == nil {
		return fmt.Errorf("outbox: restore the session's settings: %w", restoreErr)
	}
	return err
}
