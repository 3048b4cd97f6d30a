package repotest

import (
	"bytes"
	"errors"
	"fmt"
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
	served := releasedLinks(t, "served-links.txt")
	if !slices.IsSorted(served) {
		t.Error("testdata/served-links.txt is not sorted")
	}
	r := newManualReader(t)
	for _, link := range append(releasedLinks(t, "printed-links.txt"), served...) {
		if err := r.open(link); err != nil {
			t.Errorf("%s: %v. Add it to admin/console/moved.txt", link, err)
		}
	}
}

func TestMovedPagesAndSectionsExist(t *testing.T) {
	t.Parallel()
	r := newManualReader(t)
	for line := range strings.Lines(string(readFile(t, "../../admin/console/moved.txt"))) {
		links := strings.Fields(line)
		if len(links) == 0 || links[0][0] == '#' {
			continue
		}
		if len(links) != 2 {
			t.Errorf("admin/console/moved.txt: %q is not a former link and a current one", line)
		}
		for _, link := range links {
			if err := r.open(link); err != nil {
				t.Errorf("admin/console/moved.txt: %s: %v", link, err)
			}
		}
	}
}

func TestConsoleServesEveryPage(t *testing.T) {
	t.Parallel()
	r := newManualReader(t)
	walk(t, ".md", func(path, _ string) {
		if name, ok := strings.CutPrefix(path, "../../docs/"); ok {
			if err := r.open(name); err != nil {
				t.Errorf("%s: %v. Add its folder to docs/docs.go", name, err)
			}
		}
	})
}

// A manualReader opens links like a browser. A proxy serves the console below a prefix.
type manualReader struct {
	t      *testing.T
	client http.Client
}

func newManualReader(t *testing.T) manualReader {
	app := fiber.New()
	console.Mount(app, (*fiber.Ctx).Next)
	return manualReader{t, http.Client{Transport: belowPrefix{app}}}
}

// open returns an error unless a link leads to a page and, if it has an anchor, to a heading or a notice of a move.
// The console writes only notices that lead somewhere.
func (r manualReader) open(link string) error {
	r.t.Helper()
	name, section, _ := strings.Cut(link, "#")
	res, err := r.client.Get("http://console.test/ops/docs/" + name)
	if err != nil {
		r.t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("got status %d", res.StatusCode)
	}
	if section == "" {
		return nil
	}
	home := strings.TrimPrefix(res.Request.URL.Path, "/ops/docs/")
	for _, mark := range []string{` id="` + section + `">`, ` data-former="` + link + `"`, ` data-former="` + home + "#" + section + `"`} {
		if bytes.Contains(body, []byte(mark)) {
			return nil
		}
	}
	return errors.New("the page has no such section")
}

// belowPrefix serves an app below /ops, without a network.
type belowPrefix struct{ app *fiber.App }

func (p belowPrefix) RoundTrip(r *http.Request) (*http.Response, error) {
	path, ok := strings.CutPrefix(r.URL.Path, "/ops")
	if !ok {
		path = "/outside-the-prefix"
	}
	res, err := p.app.Test(httptest.NewRequest(r.Method, path, nil), -1)
	if err != nil {
		return nil, err
	}
	res.Request = r
	return res, nil
}
