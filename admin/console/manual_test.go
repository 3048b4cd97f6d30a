package console

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"jetmesh/internal/testkit/leaktest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(m.Run)) }

func testManual(t *testing.T, moves string, pages map[string]string) *manual {
	t.Helper()
	folder := fstest.MapFS{contentsPage: {Data: []byte("# Manual")}}
	for name, text := range pages {
		folder[name] = &fstest.MapFile{Data: []byte(text)}
	}
	m, err := newManual(folder, moves)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func wantInPage(t *testing.T, m *manual, name string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if page := string(m.files[name].data); !strings.Contains(page, text) {
			t.Errorf("%s lacks %s:\n%s", name, text, page)
		}
	}
}

func TestFormerLinksLeadToTheirContent(t *testing.T) {
	t.Parallel()
	m := testManual(t, `# A comment
a.md guide/a.md
a.md#first guide/a.md#second
guide/a.md#second guide/a.md#third
guide/a.md#left guide/b.md#arrived
guide/a.md#kept guide/b.md
guide/a.md#lost guide/b.md#nowhere

small.md reference/small.md
reference/small.md guide/b.md#small
reference/small.md#pitfalls guide/b.md#small-pitfalls
guide/a.md#merged reference/small.md#details
loop.md round.md
round.md loop.md
`, map[string]string{
		"guide/a.md": "# A\n## Third\n## Kept",
		"guide/b.md": "# B\n## Arrived\n## Pitfalls\n## Small\n### Details\n### Small pitfalls",
	})

	for former, want := range map[string]string{
		"a.md":               "guide/a.md?from=a.md",
		"small.md":           "guide/b.md?from=small.md",
		"reference/small.md": "../guide/b.md?from=reference%2Fsmall.md",
		"guide/a.md":         "",
		"loop.md":            "",
	} {
		if got := m.redirects[former]; got != want {
			t.Errorf("%s redirects to %q, want %q", former, got, want)
		}
	}

	const moved = `>This section has moved to <a href="../`
	wantInPage(t, m, "guide/a.md",
		`id="second" data-former="guide/a.md#second"`+moved+`guide/a.md#third"`,
		`id="left" data-former="guide/a.md#left"`+moved+`guide/b.md#arrived"`,
		`id="first" data-former="a.md#first"`+moved+`guide/a.md#third"`,
		`id="merged" data-former="guide/a.md#merged"`+moved+`guide/b.md#details"`)
	wantInPage(t, m, "guide/b.md",
		`"moved" data-former="reference/small.md"`+moved+`guide/b.md#small"`,
		`"moved" data-former="small.md"`+moved+`guide/b.md#small"`,
		// The page has its own "Pitfalls", so these notices get no id.
		`"moved" data-former="reference/small.md#pitfalls"`+moved+`guide/b.md#small-pitfalls"`,
		`"moved" data-former="small.md#pitfalls"`+moved+`guide/b.md#small-pitfalls"`)
	for _, link := range []string{"guide/a.md#kept", "guide/a.md#lost"} {
		if strings.Contains(string(m.files["guide/a.md"].data), `data-former="`+link) {
			t.Errorf("%s has a notice, although its heading exists or its move leads nowhere", link)
		}
	}
}

func TestSidebarListsThePagesBelowEachHeading(t *testing.T) {
	t.Parallel()
	m := testManual(t, "", map[string]string{
		contentsPage:     "# Manual\n[x](guide/a.md)\n## Upgrade\n[0.6](upgrade/0.6.md#steps), [again](upgrade/0.6.md)\n### More\n[a](guide/a.md)\n## Elsewhere\n[source](../go.mod)",
		"guide/a.md":     "# A `<b>`",
		"upgrade/0.6.md": "<!-- generated -->\n# To 0.6",
	})
	wantInPage(t, m, "upgrade/0.6.md", `popover>
<details open><summary>Upgrade</summary>
<a href="../upgrade/0.6.md" aria-current="page">To 0.6</a>
<a href="../guide/a.md">A &lt;b&gt;</a>
</details>
</nav>`)
}

func TestSectionsHaveGitHubsAnchorsAndTheirVisibleText(t *testing.T) {
	t.Parallel()
	m := testManual(t, "", map[string]string{"a.md": "# A\n<!-- hidden -->\n## `max_age`'s *use*\n1 < 2\n```\n<h2>code</h2>\n```\n## A\n| n |\n|--:|\n| 3 |"})
	var got []searchEntry
	if err := json.Unmarshal(m.files["search.json"].data, &got); err != nil {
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
