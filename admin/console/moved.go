package console

import "strings"

// movedPages maps the pages that released consoles serve to the pages that have their content now.
var movedPages = map[string]string{
	"changes.md":    "changing-services.md",
	"fetching.md":   "tuning.md",
	"moves.md":      "backups-and-server-moves.md",
	"operations.md": "sizing.md",
	"peers.md":      "benchmarks.md",
	"recovery.md":   "runbook.md",
	"relay.md":      "tuning.md",
	"saga-peers.md": "sagas.md",
	"speed.md":      "tuning.md",
}

// movedSections lists the anchors that released pages link to and whose sections have another title now.
var movedSections = []struct{ page, former, current string }{
	{"benchmarks.md", "after-an-hour", "disk"},
	{"settings.md", "files-of-settings", "files"},
}

// addFormerAnchors puts a page's former anchors before their sections. A redirect cannot do this, because browsers do
// not send the anchor.
func addFormerAnchors(page, content string) string {
	for _, s := range movedSections {
		if s.page == page {
			heading := `<h2 id="` + s.current + `">`
			content = strings.Replace(content, heading, `<span id="`+s.former+`"></span>`+heading, 1)
		}
	}
	return content
}
