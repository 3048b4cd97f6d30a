package handler

import (
	"fmt"
	"strings"

	"jetmesh/admin/internal/problem"
)

// ETag returns the ETag for a record's version. A version may contain only letters, digits, ".", "-" and "_".
func ETag(version string) string { return `"` + version + `"` }

// CheckMatch returns [problem.ErrPrecondition] if an If-Match header does not match a record's version. An empty header
// or * matches every version. A list matches if one of its tags does.
func CheckMatch(ifMatch, version string) error {
	if ifMatch == "" {
		return nil
	}
	for tag := range strings.SplitSeq(ifMatch, ",") {
		tag = strings.TrimSpace(tag)
		if tag == "*" || tag == ETag(version) {
			return nil
		}
	}
	return fmt.Errorf("%w: its ETag is now %s", problem.ErrPrecondition, ETag(version))
}
