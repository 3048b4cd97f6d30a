// Package jobs stores and runs bulk actions, such as a replay of many events. Package bulk chooses a job's targets
// and serves its API.
package jobs
