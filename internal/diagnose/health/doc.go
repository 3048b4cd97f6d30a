// Package health serves GET /metrics, /livez and /readyz for `jetmesh serve`, the admin API and package service. A
// [Checker] decides about readiness, and a [Monitor] follows the parts of a process as they start and stop.
package health
