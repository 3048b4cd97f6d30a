package handler

import (
	"fmt"
	"strings"

	"jetmesh/admin/internal/problem"
)

// ETag is the ETag of a record at a version, which holds letters, digits and . - _ only.
func ETag(version string) string { return `"` + version + `"` }

// CheckMatch refuses an action on a record that is not at the version its If-Match names any more. An If-Match that is
// empty or * matches every version; a list matches if one of its tags does.
func CheckMatch(ifMatch, version string) error {
	if ifMatch == "" {
		return nil
	}
	for tag := range strings.SplitSeq(ifMatch, ",") {
		if tag = strings.TrimSpace(tag); tag == "*" || tag == ETag(version) {
			return nil
		}
	}
	return fmt.Errorf("%w: its ETag is now %s", problem.ErrPrecondition, ETag(version))
}
