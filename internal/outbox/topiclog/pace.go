package topiclog

import (
	"time"

	"github.com/jackc/pgx/v5"
)

// A pacer slows the live loop down while an old snapshot is open. Each step updates rows in the tables topic and
// topic_subscriber. Postgres cannot remove the old row versions then, so every step has to read all of them. Fewer,
// larger steps create fewer versions, and keep the loop from occupying a whole core of the database.
//
// The pacer measures pages read, not time, so that a busy machine or a slow commit adds no pause.
type pacer struct {
	pages     int64 // pages of both tables that the latest sampled step read
	unsampled int   // events numbered since that step
}

const (
	sampleStep = 200 // events between two samples
	freePages  = 500 // pages that cause no pause; a step reads fewer unless old row versions pile up
	// pagePause is the pause for each page beyond freePages. It is about three times as long as reading such a page
	// takes.
	pagePause    = 15 * time.Microsecond
	maxStepPause = time.Second

	pagesRead = `select pg_stat_get_xact_blocks_fetched('{{schema}}.topic'::regclass) + pg_stat_get_xact_blocks_fetched('{{schema}}.topic_subscriber'::regclass)`
)

// pause returns the minimum time between two steps. The live loop ignores it while more events are waiting.
func (p *pacer) pause() time.Duration {
	return min(time.Duration(max(p.pages-freePages, 0))*pagePause, maxStepPause)
}

// sample calls queue, which adds a step's statements to the batch. It also measures how many pages these statements
// read: once every sampleStep events, and at every step while the pacer is pausing.
func (l *Log) sample(batch *pgx.Batch, queue func()) {
	p := &l.pacer
	if p.unsampled < sampleStep && p.pause() == 0 {
		queue()
		return
	}
	var before, after int64 // Postgres' counter may include earlier transactions, so take the difference
	l.queue(batch, pagesRead, nil, []any{&before}, nil)
	queue()
	l.queue(batch, pagesRead, nil, []any{&after}, func() {
		p.pages = after - before
		p.unsampled = 0
	})
}
