// Package natscluster runs a cluster of three NATS servers, each in its own process. It does not depend on package
// testing; tests use it through natstest.Cluster.
package natscluster
