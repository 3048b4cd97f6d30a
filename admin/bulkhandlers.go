package admin

// bulkHandlers has a method for each operation that starts, reads or controls a job.
type bulkHandlers struct{ *deps }
