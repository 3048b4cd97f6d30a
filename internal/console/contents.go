package console

import (
	"maps"
	"regexp"
	"slices"
)

// A part is a group of pages in the manual's sidebar.
type part struct {
	Title string
	Pages []*page
}

// Has reports whether the part lists the page with this name.
func (p part) Has(name string) bool {
	return slices.ContainsFunc(p.Pages, func(listed *page) bool { return listed.Name == name })
}

var linkedPage = regexp.MustCompile(`<a href="([^"#]+)`)

// partsOf returns a part for each "##" heading of the contents, with the pages that are linked below that heading.
func partsOf(pages map[string]*page) []part {
	var parts []part
	for _, s := range pages[contentsPage].sections {
		if s.level == 2 {
			parts = append(parts, part{Title: s.heading})
		}
		if len(parts) == 0 {
			continue
		}
		last := &parts[len(parts)-1]
		for _, link := range linkedPage.FindAllStringSubmatch(s.body, -1) {
			if p := pages[link[1]]; p != nil && !last.Has(p.Name) {
				last.Pages = append(last.Pages, p)
			}
		}
	}
	return slices.DeleteFunc(parts, func(p part) bool { return len(p.Pages) == 0 })
}

// A searchEntry is a section as src/manual/sections.ts reads it.
type searchEntry struct {
	Link    string `json:"link"`
	Page    string `json:"page"`
	Heading string `json:"heading"`
	Text    string `json:"text"`
}

func searchEntries(pages map[string]*page) []searchEntry {
	var entries []searchEntry
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		p := pages[name]
		for _, s := range p.sections {
			entries = append(entries, searchEntry{Link: name + "#" + s.anchor, Page: p.Title, Heading: s.heading, Text: plainText(s.body)})
		}
	}
	return entries
}
