//go:build full

package consoletest

import (
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"jetmesh/internal/lab/testkit/meshtest"
)

//test:slow
func TestTimeFiltersTakeDatesAndWhatPsqlPrints(t *testing.T) {
	t.Parallel()
	b := newTab(t, serve(t, meshtest.New(t)).base, desk)
	call(b, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"})
	for _, c := range []struct{ zone, typed, want string }{
		{"utc", "2020-01-31", "2020-01-31T00:00:00.000Z"},
		{"utc", "2020-01-31 08:00:00.123456+01", "2020-01-31T07:00:00.123Z"},
		{"utc", "2020-01-31 08:00:00 UTC", "2020-01-31T08:00:00.000Z"},
		{"local", "2020-01-31 08:00", "2020-01-30T23:00:00.000Z"},
		{"local", "2020-01-31", "2020-01-30T15:00:00.000Z"},
		{"local", "2020-01-31 08:00:00 UTC", "2020-01-31T08:00:00.000Z"},
		{"local", "2020-01-31T08:00:00.000Z", "2020-01-31T08:00:00.000Z"},
		{"utc", "2020-01-31T08:00", "2020-01-31T08:00:00.000Z"},
	} {
		b.open("/sagas?tz=" + c.zone)
		b.press("Started after")
		b.run(chromedp.WaitVisible(chromedp.CSS("#filter-value:focus")))
		b.keys(c.typed + "\r")
		b.await("the address to have "+c.want, func() bool {
			address, _ := url.QueryUnescape(b.address())
			return strings.Contains(address, c.want)
		})
	}
}
