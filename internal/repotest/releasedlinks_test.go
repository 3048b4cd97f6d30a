package repotest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/console"
)

// releasedLinks returns the links in a file of testdata, whose first line is a comment.
func releasedLinks(t *testing.T, name string) []string {
	t.Helper()
	_, list, _ := strings.Cut(string(readFile(t, "testdata/"+name)), "\n")
	links := strings.Fields(list)
	if len(links) == 0 {
		t.Fatalf("testdata/%s has no links", name)
	}
	return links
}

func TestLinksThatReleasedProgramsPrintLeadIntoTheRepository(t *testing.T) {
	t.Parallel()
	for _, link := range releasedLinks(t, "printed-links.txt") {
		name, section, _ := strings.Cut(link, "#")
		page, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			t.Errorf("%s: %v", link, err)
		} else if section != "" && !slices.Contains(anchorsOf(string(page)), section) {
			t.Errorf("docs/%s has no heading #%s", name, section)
		}
	}
}

func TestConsoleAnswersTheLinksOfReleasedPrograms(t *testing.T) {
	t.Parallel()
	app := fiber.New()
	console.Mount(app, (*fiber.Ctx).Next)
	// Like a browser, the client follows redirects. A proxy serves the console below a prefix.
	client := http.Client{Transport: belowPrefix{app}}
	pages := map[string]string{}
	for _, link := range append(releasedLinks(t, "printed-links.txt"), releasedLinks(t, "served-links.txt")...) {
		name, section, _ := strings.Cut(link, "#")
		if _, read := pages[name]; !read {
			res, err := client.Get("http://console.test/ops/docs/" + name)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(res.Body)
			res.Body.Close()
			if err != nil || res.StatusCode != http.StatusOK {
				t.Errorf("%s: got status %d, error %v; want 200. Add it to admin/console/moved.txt", name, res.StatusCode, err)
			}
			pages[name] = string(body)
		}
		if section != "" && !strings.Contains(pages[name], ` id="`+section+`"`) {
			t.Errorf("%s: the page has no such section. Add it to admin/console/moved.txt", link)
		}
	}
}

func TestMovedPagesAndSectionsExist(t *testing.T) {
	t.Parallel()
	_, list, _ := strings.Cut(string(readFile(t, "../../admin/console/moved.txt")), "\n")
	for line := range strings.Lines(list) {
		name, section, _ := strings.Cut(strings.Fields(line)[1], "#")
		if page := readFile(t, "../../docs/"+name); section != "" && !slices.Contains(anchorsOf(string(page)), section) {
			t.Errorf("admin/console/moved.txt: docs/%s has no heading #%s", name, section)
		}
	}
}

// belowPrefix serves an app below /ops, without a network.
type belowPrefix struct{ app *fiber.App }

func (p belowPrefix) RoundTrip(r *http.Request) (*http.Response, error) {
	path, ok := strings.CutPrefix(r.URL.Path, "/ops")
	if !ok {
		path = "/outside-the-prefix"
	}
	return p.app.Test(httptest.NewRequest(r.Method, path, nil), -1)
}
