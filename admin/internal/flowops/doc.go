// Package flowops has the admin API's handlers for flows, the sentences of their history, and their metrics.
package flowops
