// Package schema has the migrations of an outbox, and shows today's schema, as all of them together leave it.
//
// tables.sql has the tables and indexes. Each other file has the functions and triggers of one subject. Owners and
// grants are left out, because they differ between installations.
//
// Programs run the migrations, never these files. The tests run both, and compare the results. So a change of the
// schema goes into a new migration and into these files.
package schema
