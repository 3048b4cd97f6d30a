// Package traffic measures the rates and durations that the mesh adapts to. A [Gatherer] decides when a stage waits for
// more events, and a [Meter] decides whether writers can afford to notify.
package traffic
