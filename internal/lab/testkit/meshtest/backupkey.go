package meshtest

// BackupKey is for the admin servers of tests, which store no secret without one.
const BackupKey = "YmFja3VwIGtleSBvZiB0aGUgdGVzdHMsIDMyIGJ5dGU="
