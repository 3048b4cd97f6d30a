//go:build full

package consoletest

import (
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"jetmesh/internal/testkit/meshtest"
)

func TestTimeFiltersTakeDatesAndWhatPsqlPrints(t *testing.T) {
	t.Parallel()
	b := newTab(t, serve(t, meshtest.New(t)).base, desk)
	for typed, want := range map[string]string{
		"2020-01-31":                    "2020-01-31T00:00:00.000Z",
		"2020-01-31 08:00:00.123456+01": "2020-01-31T07:00:00.123Z",
		"2020-01-31 08:00:00 UTC":       "2020-01-31T08:00:00.000Z",
	} {
		b.open("/sagas")
		b.press("Started after")
		b.run(chromedp.WaitVisible(chromedp.CSS("#filter-value:focus")))
		b.keys(typed + "\r")
		b.await("the address to have "+want, func() bool {
			address, _ := url.QueryUnescape(b.address())
			return strings.Contains(address, want)
		})
	}
}
