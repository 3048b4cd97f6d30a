//go:build full

package consoletest

import (
	"io"
	"io/fs"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/gofiber/fiber/v2"

	"jetmesh/docs"
	"jetmesh/internal/console"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestConsoleServesTheRunbookThatItLinksTo(t *testing.T) {
	t.Parallel()
	app := fiber.New()
	console.Mount(app, (*fiber.Ctx).Next)
	get := func(path string, status int, media string) string {
		t.Helper()
		res, err := app.Test(httptest.NewRequest("GET", path, nil), -1)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if got := res.Header.Get("Content-Type"); err != nil || res.StatusCode != status || !strings.HasPrefix(got, media) {
			t.Errorf("%s: got status %d, type %s, error %v; want %d, %s", path, res.StatusCode, got, err, status, media)
		}
		return string(body)
	}
	get("/docs/manual.css", 200, "text/css")
	get("/docs/manual.js", 200, "text/javascript")
	get("/docs/search.json", 200, "application/json")
	get("/docs/pictures/overview.png", 200, "image/png")
	get("/docs/pictures/cost.svg", 200, "image/svg+xml")
	get("/docs/missing.md", 404, "")
	page := get("/docs/operating/runbook.md", 200, "text/html")
	if !strings.Contains(page, "<table>") || strings.Contains(page, `href="../../examples`) {
		t.Error("the runbook lacks its tables, or links to source files")
	}
	for _, link := range []string{`href="../manual.css"`, `href="../../">Console`, `href="../reference/logs.md"`} {
		if !strings.Contains(page, link) {
			t.Errorf("the runbook lacks %s", link)
		}
	}
	source, err := os.ReadFile(consoleDir + "/src/runbook.ts")
	links := regexp.MustCompile(`runbook\.md#([a-z-]+)`).FindAllStringSubmatch(string(source), -1)
	if len(links) == 0 {
		t.Fatalf("the console has no links to the runbook: %v", err)
	}
	for _, link := range links {
		if !strings.Contains(page, `id="`+link[1]+`"`) {
			t.Errorf("the runbook has no section %s", link[1])
		}
	}
}

// awaitHeading waits until the address names a heading, and that heading is on the screen.
func (b *tab) awaitHeading(text string) {
	b.t.Helper()
	b.await("the heading "+text, func() bool {
		return eval[bool](b, `((h) => h?.innerText === %s && h.getBoundingClientRect().top >= 0 && h.getBoundingClientRect().bottom < innerHeight)(document.querySelector(':is(h1, h2, h3):target'))`, text)
	})
}

func TestConsoleLeadsToTheManual(t *testing.T) {
	t.Parallel()
	base := serve(t, meshtest.New(t)).base
	const background = `getComputedStyle(document.body).backgroundColor`

	b := newTab(t, base, desk)
	b.open("/")
	light := eval[string](b, background)
	b.press("Toggle theme")
	dark := eval[string](b, background)
	b.press("Manual")
	b.awaitAddress("/docs/README.md")
	b.await("the console's dark theme", func() bool {
		return dark != light && eval[string](b, `document.querySelector('.prose') ? `+background+` : ''`) == dark
	})
	b.press("Console")
	b.awaitAddress("/")
	b.openPalette()
	b.keys("manual")
	b.shows("#hits [aria-selected=true]", "Manual")
	b.keys(kb.Enter)
	b.awaitAddress("/docs/README.md")

	b = newTab(t, base, phone)
	b.open("/")
	b.press("More")
	b.press("Manual")
	b.awaitAddress("/docs/README.md")
}

func TestManualsSidebarFollowsTheContents(t *testing.T) {
	t.Parallel()
	contents, err := os.ReadFile("../../../docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	var parts []string
	for _, heading := range regexp.MustCompile(`(?m)^## (.*)$`).FindAllStringSubmatch(string(contents), -1) {
		parts = append(parts, heading[1])
	}
	base := serve(t, meshtest.New(t)).base
	const shown = `document.querySelector('.contents').checkVisibility()`
	for _, s := range []screen{desk, phone} {
		b := newTab(t, base, s)
		b.open("/docs/operating/runbook.md")
		if got := eval[[]string](b, `[...document.querySelectorAll('.contents summary')].map((e) => e.textContent)`); !slices.Equal(got, parts) {
			t.Errorf("the sidebar has %q, want %q", got, parts)
		}
		if eval[bool](b, shown) != (s == desk) {
			t.Errorf("at %v the sidebar must be folded only on a phone", s)
		}
		if eval[bool](b, `document.documentElement.scrollWidth > %s`, s.width) {
			t.Errorf("at %v tables or code make the page too wide", s)
		}
		if s == phone {
			b.press("Contents")
		}
		b.shows(".contents [aria-current]", "Runbook")
		next := eval[[]string](b, `((a) => [a.textContent, a.pathname])(document.querySelector('.contents [aria-current] + a, .contents a:has(+ [aria-current])'))`)
		b.press(next[0])
		b.awaitAddress(next[1])
	}
}

func TestManualSearchFindsSections(t *testing.T) {
	t.Parallel()
	b := newTab(t, serve(t, meshtest.New(t)).base, desk)
	b.open("/docs/guide/tutorial.md")
	b.openPalette()
	b.keys("xylophonist")
	b.sees("No section has all of these words.")
	b.keys(kb.Escape)
	b.press("Search")
	b.keys("a lost NATS sto")
	b.shows(".hits [aria-selected=true]", "A lost NATS store Runbook")
	b.keys(kb.ArrowDown)
	b.await("the second hit", func() bool {
		return eval[bool](b, `document.querySelector('.hits :nth-child(2 of a)').ariaSelected === 'true'`)
	})
	b.keys(kb.ArrowUp)
	b.shows(".hits [aria-selected=true]", "A lost NATS store Runbook")
	b.keys(kb.Enter)
	b.awaitAddress("/docs/operating/runbook.md#a-lost-nats-store")
	b.awaitHeading("A lost NATS store")
}

// These are a newcomer's words, which the manual would not otherwise use.
//
//test:slow
func TestManualSearchKnowsCommonWords(t *testing.T) {
	t.Parallel()
	b := newTab(t, serve(t, meshtest.New(t)).base, desk)
	for query, want := range map[string]string{
		"priority":          "/docs/reference/subscription-options.md#priority",
		"GDPR":              "/docs/operating/erasure.md#forgetting-a-person",
		"graceful shutdown": "/docs/guide/running.md#graceful-shutdown",
		"Sentry":            "/docs/guide/error-tracker.md#with-sentry",
	} {
		b.open("/docs/guide/tutorial.md")
		b.openPalette()
		b.keys(query)
		b.await(want+" as the first hit for "+query, func() bool {
			return eval[bool](b, `!!document.querySelector('.hits [aria-selected=true]')?.href.endsWith(%s)`, want)
		})
	}
}

func TestManualHighlightsCode(t *testing.T) {
	t.Parallel()
	b := newTab(t, serve(t, meshtest.New(t)).base, desk)
	pages, err := fs.Glob(docs.Files, "*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, language := range []string{"go", "sh", "sql", "yaml", "json"} {
		i := slices.IndexFunc(pages, func(name string) bool {
			text, _ := docs.Files.ReadFile(name)
			return strings.Contains(string(text), "\n```"+language+"\n")
		})
		if i < 0 {
			t.Fatalf("no page has a block of %s", language)
		}
		b.open("/docs/" + pages[i])
		b.await("highlighted "+language+" in "+pages[i], func() bool {
			return eval[bool](b, `!!document.querySelector(%s)`, "code.hljs.language-"+language)
		})
	}
	b.open("/docs/guide/tutorial.md")
	b.await("a keyword in its own colour", func() bool {
		return eval[bool](b, `((k) => !!k && getComputedStyle(k).color !== getComputedStyle(k.closest('pre')).color)(document.querySelector('.language-go .hljs-keyword'))`)
	})
}

//test:slow
func TestManualWorksWithoutScripts(t *testing.T) {
	t.Parallel()
	b := newTab(t, serve(t, meshtest.New(t)).base, phone)
	call(b, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	b.open("/docs/operating/runbook.md#a-lost-nats-store")
	b.shows(":target", "A lost NATS store")
	if eval[bool](b, `!!document.querySelector('.find')`) {
		t.Error("the script ran")
	}
	at := eval[[]float64](b, where, "Contents") // b.press needs scripts
	if at == nil {
		t.Fatal("the page has no button for its contents")
	}
	b.run(chromedp.MouseClickXY(at[0], at[1]))
	b.await("the contents", func() bool {
		return eval[bool](b, `document.querySelector('.contents [aria-current]').checkVisibility()`)
	})
}

func TestEverybodyCanUseTheManual(t *testing.T) {
	t.Parallel()
	script := readAxe(t)
	base := serve(t, meshtest.New(t)).base
	for name, screen := range map[string]screen{"light": desk, "dark": {width: 1440, height: 1000, dark: true}, "phone": phone} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newTab(t, base, screen)
			call(b, page.SetBypassCSP, page.SetBypassCSPParams{Enabled: true}) // for axe, which is no part of the page
			check := func(what string) {
				if found := eval[[]string](b, axe); len(found) > 0 {
					t.Errorf("%s:\n%s", what, strings.Join(found, "\n"))
				}
			}
			for _, path := range []string{"README.md", "guide/tutorial.md", "operating/sizing.md"} {
				b.open("/docs/" + path)
				b.run(chromedp.Evaluate[chromedp.Void](string(script)))
				check(path)
			}
			b.press("Search")
			b.keys("replay")
			b.run(chromedp.WaitVisible(chromedp.CSS(".hits [aria-selected=true]")))
			check("the search")
		})
	}
}
