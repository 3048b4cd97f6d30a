// Package serve holds `jetmesh serve`. Each of its roles (relay, commands, saga, webhook and admin) has a file, and
// roles.go starts and stops them in order. A [Monitor] serves their metrics and health probes.
//
// The exported parts are shared with `jetmesh dev` and `jetmesh bench`.
package serve
