package admin

// opsHandlers has a method for each operation on a single record or a list of records.
type opsHandlers struct {
	*deps
	snapshots *lookout // nil when an operation is called without HTTP
}
