// Package tuning holds the intervals, timeouts and bounds that are not settings. Each mesh has its own copy, which a
// relay takes over when it is made. So a test or a benchmark can change them for one mesh.
package tuning
