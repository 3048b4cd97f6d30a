// Package flowops holds the admin API's handlers for flows. It also describes a flow's history in words, and exports
// the flows' metrics.
package flowops
