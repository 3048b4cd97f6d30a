package console

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"jetmesh/internal/lab/testkit/leaktest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(m.Run)) }

func testManual(t *testing.T, pages map[string]string) manual {
	t.Helper()
	folder := fstest.MapFS{contentsPage: {Data: []byte("# Manual")}}
	for name, text := range pages {
		folder[name] = &fstest.MapFile{Data: []byte(text)}
	}
	m, err := newManual(folder)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func wantInPage(t *testing.T, m manual, name string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if page := string(m[name].data); !strings.Contains(page, text) {
			t.Errorf("%s lacks %s:\n%s", name, text, page)
		}
	}
}

func TestSidebarListsThePagesBelowEachHeading(t *testing.T) {
	t.Parallel()
	m := testManual(t, map[string]string{
		contentsPage:     "# Manual\n[x](guide/a.md)\n## Operating\n[b](operating/b.md#steps), [again](operating/b.md)\n### More\n[a](guide/a.md)\n## Elsewhere\n[source](../go.mod)",
		"guide/a.md":     "# A `<b>`",
		"operating/b.md": "<!-- generated -->\n# B",
	})
	wantInPage(t, m, "operating/b.md", `popover>
<details open><summary>Operating</summary>
<a href="../operating/b.md" aria-current="page">B</a>
<a href="../guide/a.md">A &lt;b&gt;</a>
</details>
</nav>`)
}

func TestSectionsHaveGitHubsAnchorsAndTheirVisibleText(t *testing.T) {
	t.Parallel()
	m := testManual(t, map[string]string{"a.md": "# A\n<!-- hidden -->\n## `max_age`'s *use*\n1 < 2\n```\n<h2>code</h2>\n```\n## A\n| n |\n|--:|\n| 3 |"})
	var got []searchEntry
	if err := json.Unmarshal(m["search.json"].data, &got); err != nil {
		t.Fatal(err)
	}
	want := []searchEntry{
		{"README.md#manual", "Manual", "Manual", ""},
		{"a.md#a", "A", "A", ""},
		{"a.md#max_ages-use", "A", "max_age's use", "1 < 2 <h2>code</h2>"},
		{"a.md#a-1", "A", "A", "n 3"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	wantInPage(t, m, "a.md", `<h2 id="max_ages-use"><code>max_age</code>'s <em>use</em></h2>`, `<td align="right">`)
}
