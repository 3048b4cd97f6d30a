// Package pgtest gives each test its own real PostgreSQL database.
//
//	func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }
//
//	func TestSomething(t *testing.T) {
//		t.Parallel()
//		pool := pgtest.Pool(t, migrations.Up) // a fresh copy of a migrated database
//
// One server serves the whole test binary, and starts when the first test asks for a
// database. Its data is deleted at the end, so it runs without fsync; a test about
// durability uses [Server].
//
// With JETMESH_TEST_DATABASE_URL (a postgres:// URL of a user who may create
// databases) the databases are made on that server instead.
package pgtest
