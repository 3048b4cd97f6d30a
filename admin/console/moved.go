package console

import (
	_ "embed"
	"fmt"
	"strings"
)

//go:embed moved.txt
var movedText string

// moved maps the pages and sections that released consoles serve to the places that have their content now.
var moved = func() map[string]string {
	places := map[string]string{}
	for line := range strings.Lines(movedText) {
		if former, current, ok := strings.Cut(strings.TrimSpace(line), " "); ok && former != "#" {
			places[former] = current
		}
	}
	return places
}()

// addFormerAnchors adds the anchors of the pages that redirect to this one. A redirect cannot translate them, because
// browsers do not send the anchor. A section that is now on another page leaves a link, which shows only as the target.
func addFormerAnchors(page, content string) string {
	for former, current := range moved {
		from, anchor, isSection := strings.Cut(former, "#")
		if !isSection || moved[from] != page || strings.Contains(content, ` id="`+anchor+`"`) {
			continue
		}
		if to, section, _ := strings.Cut(current, "#"); to != page {
			content += fmt.Sprintf(`<p class="moved" id="%s">This section has moved to <a href="%s%s">%[3]s</a>.</p>`, anchor, rootOf(page), current)
		} else if heading := strings.Index(content, ` id="`+section+`"`); heading >= 0 {
			at := strings.LastIndex(content[:heading], "<")
			content = content[:at] + `<span id="` + anchor + `"></span>` + content[at:]
		}
	}
	return content
}
