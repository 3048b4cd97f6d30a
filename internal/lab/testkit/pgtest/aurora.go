package pgtest

// RefuseWALFunctions makes the WAL functions of one database fail with the errors of Amazon Aurora. It needs a superuser.
// The originals are renamed, because Postgres calls a built-in function by its oid.
const RefuseWALFunctions = `
alter function pg_catalog.pg_current_wal_lsn() rename to original_current_wal_lsn;
alter function pg_catalog.pg_walfile_name(pg_lsn) rename to original_walfile_name;
create function pg_catalog.pg_current_wal_lsn() returns pg_lsn language plpgsql as $$
	begin raise object_not_in_prerequisite_state using message = 'wal_level must be set to ''logical'''; end $$;
create function pg_catalog.pg_walfile_name(pg_lsn) returns text language plpgsql as $$
	begin raise feature_not_supported using message = 'Function pg_walfile_name() is currently not supported for Aurora'; end $$`
