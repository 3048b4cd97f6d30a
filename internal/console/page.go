package console

import (
	"bytes"
	"fmt"
	"html"
	"html/template"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
)

// A page is a Markdown file of the manual, as HTML.
type page struct {
	Name     string // its path below docs/
	Title    string
	Content  template.HTML
	sections []section
}

// A section reaches from a heading to the next heading of any level.
type section struct {
	level   int
	heading string
	anchor  string
	body    string // HTML
}

// These patterns read goldmark's output, in which all text is escaped and raw HTML is left out.
var (
	headingTag  = regexp.MustCompile(`(?s)<h([1-6])>(.*?)</h[1-6]>`)
	anyTag      = regexp.MustCompile(`<[^>]*>`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// scrollable lets wide code and tables scroll by themselves, also with the keyboard.
var scrollable = strings.NewReplacer("<pre>", `<pre tabindex="0">`, "<table>", `<div class="wide" tabindex="0"><table>`, "</table>", "</table></div>")

// readPages converts all Markdown files of a folder, and returns them by their names.
func readPages(folder fs.FS) (map[string]*page, error) {
	tables := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute)) // the policy forbids style attributes
	markdown := goldmark.New(goldmark.WithExtensions(tables))
	pages := map[string]*page{}
	err := fs.WalkDir(folder, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".md" {
			return err
		}
		text, err := fs.ReadFile(folder, name)
		if err != nil {
			return err
		}
		var content bytes.Buffer
		if err := markdown.Convert(text, &content); err != nil {
			return err
		}
		pages[name] = newPage(name, content.String())
		return nil
	})
	return pages, err
}

func newPage(name, content string) *page {
	p := &page{Name: name, Title: name}
	content = scrollable.Replace(unlinkSource(name, content))
	bodies := headingTag.Split(content, -1)
	var out strings.Builder
	out.WriteString(bodies[0])
	for i, tag := range headingTag.FindAllStringSubmatch(content, -1) {
		s := section{level: int(tag[1][0] - '0'), heading: plainText(tag[2]), body: bodies[i+1]}
		s.anchor = p.newAnchor(s.heading)
		p.sections = append(p.sections, s)
		fmt.Fprintf(&out, `<h%d id="%s">%s</h%[1]d>%[4]s`, s.level, s.anchor, tag[2], s.body)
	}
	if len(p.sections) > 0 {
		p.Title = p.sections[0].heading
	}
	p.Content = template.HTML(out.String())
	return p
}

// newAnchor names a heading as GitHub does, so that a link works in both places. goldmark would replace underscores.
func (p *page) newAnchor(heading string) string {
	base := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	anchor := base
	for n := 1; p.hasAnchor(anchor); n++ {
		anchor = fmt.Sprintf("%s-%d", base, n)
	}
	return anchor
}

func (p *page) hasAnchor(anchor string) bool {
	return slices.ContainsFunc(p.sections, func(s section) bool { return s.anchor == anchor })
}

// unlinkSource removes a page's links to files of the repository, which the server does not have.
func unlinkSource(page, content string) string {
	link := regexp.MustCompile(`(?s)<a href="` + regexp.QuoteMeta(rootOf(page)+"../") + `([^"]*)">(.*?)</a>`)
	return link.ReplaceAllString(content, `<span title="$1 in the source">$2</span>`)
}

func plainText(content string) string {
	return strings.Join(strings.Fields(html.UnescapeString(anyTag.ReplaceAllString(content, ""))), " ")
}
