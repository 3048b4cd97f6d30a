// Package manifests has only tests. They read deploy/kubernetes and deploy/compose.yaml as their consumers do.
package manifests
