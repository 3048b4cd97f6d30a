// Package doctor examines a mesh: its servers, schema, streams, permissions and backlogs. It changes nothing.
//
// [Run] runs the checks and collects their findings in a [Report]. An unreachable server is one finding, and only the
// checks that need that server are skipped. A read-only Postgres user is enough; findings name any missing grant.
//
// The findings about subscriptions and endpoints come from the conditions of package subhealth.
//
// To add a check, declare a check variable, list it in examination.postgres or examination.nats, and describe it in
// runbook.go. Then run make reference, which writes the manual's list of checks.
package doctor
