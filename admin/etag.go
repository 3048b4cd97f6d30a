package admin

import (
	"fmt"
	"strings"

	"jetmesh/admin/internal/problem"
)

// etag is the ETag of a record at a version, which holds letters, digits and . - _ only.
func etag(version string) string { return `"` + version + `"` }

// checkMatch refuses an action on a record that is not at the version its If-Match names any more. An If-Match that is
// empty or * matches every version; a list matches if one of its tags does.
func checkMatch(ifMatch, version string) error {
	if ifMatch == "" {
		return nil
	}
	for tag := range strings.SplitSeq(ifMatch, ",") {
		if tag = strings.TrimSpace(tag); tag == "*" || tag == etag(version) {
			return nil
		}
	}
	return fmt.Errorf("%w: its ETag is now %s", problem.ErrPrecondition, etag(version))
}
