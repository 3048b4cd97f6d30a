package tuning

import (
	"math"
	"time"
)

// Values are a mesh's tuning. Start from [Default], since zero values are not replaced.
type Values struct {
	Lease         time.Duration // of the active relay
	MaxConns      int32         // lowers the limit that the relay's own pool takes from the application's
	ReadTimeout   time.Duration // for reading new rows; that connection may die silently while the pool renews the lease
	SettleTimeout time.Duration // for a statement that applies outcomes
	// NATSOutage is how long the active relay waits for NATS. Then it ends its session, so that a relay with a better
	// connection can take over.
	NATSOutage time.Duration

	TrackInterval     time.Duration // between sweeps over the rows that are still unsettled
	StrandedRest      time.Duration // between searches for overlooked rows while no event arrives
	ListInterval      time.Duration // between full listings of the durables
	PayloadInterval   time.Duration // between checks for a new max_payload
	ReclaimInterval   time.Duration // between checks for lost messages
	DecisionInterval  time.Duration // between checks of operators' decisions
	DeadSweepInterval time.Duration // between sweeps for the dead letters of settled events
	// LateCommandWindow is how long after the loss of the commands bucket a process may still report commands that it
	// stored there earlier.
	LateCommandWindow time.Duration

	// TrimInterval is short, so that a stream above its high-water mark does not fill up before the next round.
	TrimInterval time.Duration
	TrimSlice    uint64 // sequences per stream purge

	// A short retention shortens the intervals between purges.
	PurgeInterval       time.Duration // outbox rows
	RecordPurgeInterval time.Duration // records, dead letters and the inbox; each purge reads all records
	LogPurgeInterval    time.Duration // published events

	// ReportInterval is the time between a relay's reports on its subscribers. A new index or run is reported at once.
	ReportInterval time.Duration
	// NewBucketGrace is how long handlers and relays have to register their subscribers in a new bucket. No log is
	// purged in that time.
	NewBucketGrace time.Duration
	// A subscriber gets CopyBatch copies at a time, and has at most MaxUnsettled that are not settled.
	CopyBatch, MaxUnsettled int
	// MaxParked bounds a subscriber's failed copies, and those that follow a healthy event of their aggregate. They have a
	// bound of their own: one slow aggregate must not stop the others.
	MaxParked int
	// MaxFairEvents bounds the rows of one consumer that wait in its tenants' queues, and a fair subscriber's copies.
	// Queued retries count separately.
	MaxFairEvents int

	// WorthGathering is the number of events for which a stage waits. 0 leaves it to package traffic.
	WorthGathering float64

	// NoRestoreMarks keeps a process from marking its handlers' databases, so a restore goes unnoticed.
	// It also keeps the process from binding its subscriptions to those databases.
	NoRestoreMarks bool
	// NoLongWaits turns the default RetryFor and AwaitHandler of commands off, for package outboxtest.
	NoLongWaits bool
}

// Default returns the values that users get.
func Default() Values {
	return Values{
		Lease:         5 * time.Second,
		MaxConns:      math.MaxInt32,
		ReadTimeout:   time.Minute,
		SettleTimeout: 30 * time.Second,
		NATSOutage:    15 * time.Second,

		TrackInterval:     15 * time.Second,
		StrandedRest:      time.Minute,
		ListInterval:      time.Minute,
		PayloadInterval:   time.Minute,
		ReclaimInterval:   time.Minute,
		DecisionInterval:  15 * time.Second,
		DeadSweepInterval: 10 * time.Second,
		LateCommandWindow: 30 * time.Second,

		TrimInterval: 10 * time.Second,
		TrimSlice:    20_000,

		PurgeInterval:       time.Minute,
		RecordPurgeInterval: time.Hour,
		LogPurgeInterval:    time.Minute,

		ReportInterval: 3 * time.Second,
		NewBucketGrace: time.Hour,
		CopyBatch:      500,
		MaxUnsettled:   5000,
		MaxParked:      100_000,
		MaxFairEvents:  500_000,
	}
}
