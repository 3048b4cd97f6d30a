package server

import (
	"strings"

	"jetmesh/admin/internal/peers"
)

// escapeTracedID escapes the slashes of an id such as order/O-1 in the path of a trace. Some proxies decode them.
func escapeTracedID(path string) string {
	const prefix, tree = peers.BasePath + "/trace/", "/tree"
	rest, isTrace := strings.CutPrefix(path, prefix)
	if !isTrace {
		return path
	}
	id := strings.TrimSuffix(rest, tree)
	return prefix + strings.ReplaceAll(id, "/", "%2F") + rest[len(id):]
}
