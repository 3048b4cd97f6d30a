package topiclog

import (
	"time"

	"github.com/jackc/pgx/v5"
)

// A pacer spaces the live loop's steps while an old snapshot is open. Each step then leaves a version of its rows in
// the tables topic and topic_subscriber, and reads all earlier ones. Fewer, larger steps leave fewer versions, and keep
// the loop from occupying a core of the database.
//
// It counts pages, not time, so that a busy machine or a slow commit adds no pause.
type pacer struct {
	pages     int64 // of both tables, that the latest sampled step has read
	unsampled int   // events since then
}

const (
	sampleStep = 200 // events between two samples
	freePages  = 500 // a step without old versions reads fewer
	// pagePause is about three times as long as reading a page of old versions.
	pagePause    = 15 * time.Microsecond
	maxStepPause = time.Second

	pagesRead = `select pg_stat_get_xact_blocks_fetched('{{schema}}.topic'::regclass) + pg_stat_get_xact_blocks_fetched('{{schema}}.topic_subscriber'::regclass)`
)

// pause returns the least time between two steps that are not full.
func (p *pacer) pause() time.Duration {
	return min(time.Duration(max(p.pages-freePages, 0))*pagePause, maxStepPause)
}

// sample calls queue, which adds a step's statements to the batch. Now and then it counts the pages that they read.
func (l *Log) sample(batch *pgx.Batch, queue func()) {
	p := &l.pacer
	if p.unsampled < sampleStep && p.pause() == 0 {
		queue()
		return
	}
	var before, after int64 // the session's counter may include earlier transactions
	l.queue(batch, pagesRead, nil, []any{&before}, nil)
	queue()
	l.queue(batch, pagesRead, nil, []any{&after}, func() {
		p.pages = after - before
		p.unsampled = 0
	})
}
