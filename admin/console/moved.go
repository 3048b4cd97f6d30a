package console

import (
	_ "embed"
	"maps"
	"slices"
	"strings"
)

//go:embed moved.txt
var movedText string

// moves leads the links of released programs to the places that have their content now. A link is "page" or
// "page#anchor", on either side of a move, and a move may lead to a place that has moved again.
//
// Browsers do not send the anchor, so a redirect cannot translate it. A former page therefore redirects to its home
// without an anchor, which makes the browser keep its own. The home has a hidden notice for each link that belongs
// elsewhere. src/manual/moved.ts follows the notice; without scripts, it shows as the anchor's target.
type moves struct {
	to    map[string]string
	homes map[string]string // the page to which each former page redirects
	pages map[string]*page
}

// A notice tells where a former link leads now.
type notice struct {
	Former  string
	Current string
	ID      string // the former anchor, unless the page already has it
}

func parseMoves(lines string, pages map[string]*page) moves {
	m := moves{to: map[string]string{}, homes: map[string]string{}, pages: pages}
	for line := range strings.Lines(lines) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0][0] != '#' {
			m.to[fields[0]] = fields[1]
		}
	}
	for link := range m.to {
		if names, home := m.formerNames(link); len(names) > 0 && pageOf(link) == link {
			m.homes[link] = home
		}
	}
	return m
}

func pageOf(link string) string {
	name, _, _ := strings.Cut(link, "#")
	return name
}

// resolve follows a link to a page or heading that exists. It returns false if the link leads nowhere.
func (m moves) resolve(link string) (string, bool) {
	for range len(m.to) + 1 { // more steps would be a cycle
		name, anchor, isSection := strings.Cut(link, "#")
		if p := m.pages[name]; p != nil && (!isSection || p.hasAnchor(anchor)) {
			return link, true
		}
		if next, ok := m.to[link]; ok {
			link = next
		} else if next, ok := m.to[name]; ok {
			link = pageOf(next) + "#" + anchor // the section moved with its page
		}
	}
	return "", false
}

// formerNames follows a page's moves. It returns the names on the way, beginning with this one, and today's name.
func (m moves) formerNames(name string) (names []string, home string) {
	for m.pages[name] == nil {
		next, ok := m.to[name]
		if !ok || slices.Contains(names, name) {
			return nil, ""
		}
		names = append(names, name)
		name = pageOf(next)
	}
	return names, name
}

// noticesOn returns a page's notices: for its own former sections, and for the pages that redirect to it.
func (m moves) noticesOn(name string) []notice {
	links := m.movedSections(name, name)
	for _, former := range slices.Sorted(maps.Keys(m.homes)) {
		if m.homes[former] == name {
			names, _ := m.formerNames(former)
			links = append(links, former)
			links = append(links, m.movedSections(former, names...)...)
		}
	}
	var notices []notice
	for _, link := range links {
		current, ok := m.resolve(link)
		arrival := name + strings.TrimPrefix(link, pageOf(link))
		if !ok || current == arrival {
			continue
		}
		n := notice{Former: link, Current: current}
		_, anchor, _ := strings.Cut(link, "#")
		if !m.pages[name].hasAnchor(anchor) && !slices.ContainsFunc(notices, func(n notice) bool { return n.ID == anchor }) {
			n.ID = anchor
		}
		notices = append(notices, n)
	}
	return notices
}

// movedSections returns links to a page, one for each section that moved while the page had one of these names.
func (m moves) movedSections(page string, names ...string) []string {
	var links []string
	for link := range m.to {
		if name, anchor, isSection := strings.Cut(link, "#"); isSection && slices.Contains(names, name) {
			links = append(links, page+"#"+anchor)
		}
	}
	slices.Sort(links)
	return slices.Compact(links)
}
