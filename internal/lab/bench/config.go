package bench

import (
	"io"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/outbox"
)

// Config of a run. Required are Executable, NATSConf, Schema, Prefix, Payload, Progress, and what the run's own
// function names.
type Config struct {
	Executable    string        // jetmesh itself: it runs again as the NATS server and as the relay
	NATSConf      []byte        // configuration of the NATS server
	DatabaseURL   string        // server in which a database for the run is made; default: a private one
	Schema        outbox.Schema // of the outbox
	Prefix        string        // of the mesh
	Events        int           // in each throughput phase
	Payload       int           // bytes, at least 2
	Rate          int           // events per second, where they are written by a schedule
	Duration      time.Duration // of a schedule, after its warm-up; of each way in a round of writers or sagas
	Interval      time.Duration // the part of a schedule that gets figures of its own
	Silence       time.Duration // after the latency phase, before one more event; default: none is written
	Connections   int           // that writers use; sagas at once; requests at once to a receiver of webhooks
	Rounds        int           // of writers; of sagas; of webhooks; of an end-to-end run without and with an admin API
	Stored        int           // events in the outbox before the measurement
	Failures      int           // of them failed
	Commands      int           // beside them, failed
	Requests      int           // to an admin API, of each kind
	Subscriptions int           // of a large mesh,
	Ordered       int           // of these
	Processes     int           // that run them,
	Databases     int           // with an outbox each
	Waiting       int           // rows whose consumers have no subscription
	Phases        []string      // of Run; default DefaultPhases
	Concurrency   int           // of the handlers; default DefaultConcurrency
	SharedBuffers int           // MiB, of the private Postgres; default: Postgres's own
	RoundTrip     time.Duration // added between both servers and the writers, relays and handlers; default: no proxy
	Profiles      string        // folder for profiles of the processor's time; default: none are written
	Progress      io.Writer     // a line for what happens and for each figure
	Logger        zerolog.Logger
}

const (
	consumer = "bench"

	// gcPercent is what docs/speed.md advises for processes with a small heap: of this one, with its raw loops and handlers.
	gcPercent = 400

	// DefaultConcurrency is how many handlers run at once, and how many messages are fetched
	// ahead: handlers that do nothing end at once, so it is the prefetch that counts.
	DefaultConcurrency = 512

	insertConnections = 16
	fillConnections   = 2
	insertMost        = 20_000 // transactions; more would only take longer
	rawRounds         = 3
	rawMost           = 200_000 // messages, which are made in memory

	// What a relay has in flight by default.
	maxInFlight   = 4096
	bytesInFlight = 64 << 20
)
