// Package bulk has the handlers for bulk actions. They select targets, preview an action, and start, list and control
// jobs. Package jobs runs the jobs.
package bulk
