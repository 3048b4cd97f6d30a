package pgrights

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// The kinds of database users.
const (
	Service  = "service"  // writes events, and runs handlers, sagas and flows
	Relay    = "relay"    // the roles relay and saga, if their user does not own the schema
	Operator = "operator" // the role admin, and the commands that change events
	Doctor   = "doctor"   // only reads
)

// A Grant gives privileges on the schema, on some of its tables, on its sequences, or on its functions.
type Grant struct {
	Privileges string
	On         string // tables, separated by spaces; or onSchema, onSequences or onFunctions
	Purpose    string
}

const (
	onSchema    = "schema"
	onSequences = "all sequences in schema"
	onFunctions = "all functions of the outbox"
	// allFunctions run with their caller's rights, so they allow nothing beyond the grants on tables. Those of the mark, of bindings
	// and of the inbox's notes and fences run with their owner's, and all but read_mark check their caller's. The functions of triggers need no grant.
	allFunctions = "awaits_copy cancel_debounced checked_event debounce error_fingerprint error_pattern error_searchable error_variant flow_answer " +
		"check_inbox check_lease flow_barrier flow_take_kept flow_wake home is_overtaken is_own_row keep_binding keep_losses missing_safeguards note_move note_to_fence pass_fences place_in_log publish raise_mark read_mark read_model_run read_notes recur release_debounced require_safeguards schedule topic_copy_id write write_has_control write_header_problems " +
		"write_header_size write_key_problem write_payload_problem write_quote write_text_problem writer_state"
	// allTables lacks admin_backup, which holds the hashes of tokens and the encrypted secrets.
	allTables = "barrier binding chart_mark chart_minute contract failure flow flow_dropped flow_kept inbox mark meta outbox outbox_attempt process_error read_model recurring " +
		"saga saga_relay saga_step scheduled schema_addition schema_version tap topic topic_event topic_scheduled topic_subscriber"
)

var grants = map[string][]Grant{
	Service: {
		{"usage", onSchema, "to write events"},
		{"select", "meta", ""},
		{"select, insert", "outbox", ""},
		{"select", "outbox_attempt failure", "to read events"},
		{"select, insert", "topic_event", "to publish events"},
		{"select", "topic_subscriber", "to wait for published events"},
		{"select, insert, update, delete", "scheduled", "to schedule and debounce written events, and for flows"},
		{"select, insert, update, delete", "topic_scheduled", "to schedule and debounce published events"},
		{"select, insert, update, delete", "recurring", "for recurring events"},
		{"insert", "inbox", "to handle events in transactions, and for flows"},
		{"select, insert, update", "read_model", "for OnReset"},
		{"select, insert, update", "saga_relay", "for sagas"},
		{"select, insert, update, delete", "saga saga_step", ""},
		{"select, insert, delete", "barrier", "to take part in sagas and flows"},
		{"select, insert, update, delete", "flow flow_dropped flow_kept", "for flows"},
		{"select, insert, update, delete", "process_error", "to tell doctor of lasting errors"},
	},
	Relay: {
		{"usage", onSchema, "to send, settle and purge"},
		{"select, insert, update, delete", allTables, ""},
		{"usage, select, update", onSequences, ""},
	},
	Operator: {
		{"usage", onSchema, "to read everything"},
		{"select", allTables, ""},
		{"select", onSequences, ""},
		{"insert, update", "outbox", "to enqueue, replay, skip and erase events"},
		{"update", "outbox_attempt", ""},
		{"insert, update, delete", "scheduled", "to move, cancel and erase scheduled events"},
		{"insert, update, delete", "topic_scheduled", ""},
		{"update, delete", "recurring", "to pause, run and remove recurring events"},
		{"insert, update", "topic topic_event topic_subscriber", "to manage topics, and erase published events"},
		{"update", "saga saga_step", "to repair sagas"},
		{"update", "flow", "to repair and erase flows"},
		{"delete", "flow_kept", ""},
		{"insert, update, delete", "inbox", "to rename, move and refill subscribers"},
		{"insert, update, delete", "contract", "for pushed contracts"},
		{"insert, update, delete", "chart_minute chart_mark", "for the console's charts"},
		{"insert, update, delete", "process_error", "to tell doctor of lasting errors"},
		{"select, insert, update, delete", "admin_backup", "for the copy of tokens, rules and webhook endpoints"},
	},
	Doctor: {
		{"usage", onSchema, "to read everything but the admin server's backup"},
		{"select", allTables, ""},
		{"select", onSequences, ""},
	},
}

// Grants returns what a kind of user needs in the newest schema, or nil for an unknown kind.
func Grants(kind string) []Grant {
	if grants[kind] == nil {
		return nil
	}
	return append(slices.Clone(grants[kind]), Grant{"execute", onFunctions, "to call jetmesh's functions, in case the public may not"})
}

// NeedsMonitor reports whether a kind of user also needs the role pg_monitor, with which doctor sees other sessions.
func NeedsMonitor(kind string) bool { return kind == Operator || kind == Doctor }

// SQL returns the statement, with its semicolon.
func (g Grant) SQL(schema, user string) string {
	schema = pgx.Identifier{schema}.Sanitize()
	if g.On == onFunctions {
		return grantFunctions(schema, user)
	}
	on := g.On + " " + schema
	if g.On != onSchema && g.On != onSequences {
		on = schema + "." + strings.ReplaceAll(g.On, " ", ", "+schema+".")
	}
	return "grant " + g.Privileges + " on " + on + " to " + pgx.Identifier{user}.Sanitize() + ";"
}

// grantEachFunction looks the functions up by name, because some have several signatures, and the schema may hold
// others. For a function of another owner, Postgres may grant nothing and only warn.
const grantEachFunction = `
declare
  grantee constant regrole := %s;
  f regprocedure;
begin
  for f in select oid from pg_proc where pronamespace = %s::regnamespace and proname in (
    '%s')
  loop
    execute format('grant execute on function %%s to %%s', f, grantee);
    if not has_function_privilege(grantee, f, 'execute') then
      raise 'only its owner or a superuser can grant execute on %%', f;
    end if;
  end loop;
end `

func grantFunctions(quotedSchema, user string) string {
	literal := func(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
	body := fmt.Sprintf(grantEachFunction, literal(pgx.Identifier{user}.Sanitize()), literal(quotedSchema), strings.ReplaceAll(allFunctions, " ", "', '"))
	tag := "$grant$"
	for strings.Contains(body, tag) { // a user's name may hold anything
		tag = "$_" + tag[1:]
	}
	return "do " + tag + body + tag + ";"
}
