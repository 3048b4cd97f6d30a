package remote

import (
	"fmt"
	"time"

	"jetmesh/admin/client"
)

// A subscriber's copy of a published event has two clocks: the publication, which the API calls written, and the making of
// the copy, which it calls created. --since and --until compare with one of them.

// A period is --since and --until in the parameters of the API.
type period struct{ createdFrom, createdTo, writtenFrom, writtenTo time.Time }

func (f *eventFilter) period() period {
	if !f.byCopyTime {
		return period{writtenFrom: f.since.Time, writtenTo: f.until.Time}
	}
	return period{createdFrom: f.since.Time, createdTo: f.until.Time}
}

// disputedPeriods select the copies that only one clock puts within --since and --until. No copy precedes its publication.
func (f *eventFilter) disputedPeriods() (periods []period) {
	since, until := f.since.Time, f.until.Time
	if !since.IsZero() {
		periods = append(periods, period{writtenTo: since, createdFrom: since, createdTo: until})
	}
	if !until.IsZero() {
		periods = append(periods, period{writtenFrom: since, writtenTo: until, createdFrom: until})
	}
	return periods
}

// No index finds the disputed copies, so an empty page can take half a second. These bound the search of each period.
const (
	disputedPagesOfList   = 1
	disputedPagesOfAction = 10
)

// warnOfOtherClock names an event that q would select differently by the other clock, if it finds one.
func (f *eventFilter) warnOfOtherClock(c *adminCall, q client.ListEventsParams, pages int) {
	used, other := "publication", "the subscriber's copy"
	if q.WrittenFrom.IsZero() && q.WrittenTo.IsZero() {
		used, other = other, used
	}
	for _, p := range f.disputedPeriods() {
		q.CreatedFrom, q.CreatedTo = p.createdFrom, p.createdTo
		q.WrittenFrom, q.WrittenTo = p.writtenFrom, p.writtenTo
		if id := c.firstEvent(q, pages); id != "" {
			c.warn(fmt.Sprintf("Here --since and --until compare with the time of %s. The time of %s would select differently, for example event %s.", used, other, id))
			return
		}
	}
}

// firstEvent returns the id of a matching event. It returns "" if the first pages have none, or the server cannot tell.
func (c *adminCall) firstEvent(q client.ListEventsParams, pages int) string {
	q.Limit = 1
	for range pages {
		page, err := c.ListEvents(c.hintContext(), q)
		if len(page.Items) > 0 {
			return page.Items[0].Id
		}
		if err != nil || page.NextCursor == "" {
			break
		}
		q.Cursor = page.NextCursor
	}
	return ""
}
