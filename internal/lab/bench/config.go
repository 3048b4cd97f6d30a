package bench

import (
	"io"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/outbox"
)

// Config configures a benchmark. Every benchmark needs Executable, NATSConf, Schema, Prefix, Payload and Progress. Each
// Run function lists the other fields that it needs.
type Config struct {
	Executable    string        // path of jetmesh, which is started as the NATS server and as the relay
	NATSConf      []byte        // configuration of the NATS server
	DatabaseURL   string        // server on which the run creates its database; default: a private server
	Schema        outbox.Schema // Postgres schema of the outbox
	Prefix        string        // prefix of the mesh's streams and subjects
	Events        int           // events in each throughput phase
	Payload       int           // payload size in bytes, at least 2
	Rate          int           // events per second in phases with a fixed rate
	Duration      time.Duration // length of a fixed-rate phase without warm-up, or of each variant in a round
	Interval      time.Duration // length of each separately reported part of RunSteady
	Silence       time.Duration // idle time after the latency phase, before one more event; 0 skips that event
	Connections   int           // concurrent writers, sagas or webhook requests
	Rounds        int           // how often a comparison is repeated
	Stored        int           // events in the outbox before the measurement
	Failures      int           // how many of the Stored events have failed
	Commands      int           // failed compensation commands stored before the measurement
	Requests      int           // admin API requests of each kind
	Subscriptions int           // subscriptions in RunSize; quiet subscribers in RunTopics
	Ordered       int           // how many of the Subscriptions are ordered
	Processes     int           // simulated processes that run the Subscriptions
	Databases     int           // databases in RunSize, each with an outbox and a relay
	Waiting       int           // rows whose consumers have no subscription; waiting flows in RunFlows
	Phases        []string      // phases that Run or RunTopics measures; default for Run: DefaultPhases
	Concurrency   int           // handlers that run at once; default DefaultConcurrency
	SharedBuffers int           // shared_buffers of the private Postgres in MiB; default: Postgres's own
	Fillfactor    int           // fillfactor of table outbox in percent; default: that of the migrations
	RoundTrip     time.Duration // latency added between the servers and their clients; default: none
	Profiles      string        // folder for CPU profiles; default: no profiles
	Progress      io.Writer     // receives a line for each step and each result
	Logger        zerolog.Logger
}

const (
	consumer = "bench"

	// gcPercent is the GOGC of this process, which runs the raw loops and handlers. docs/operating/tuning.md advises this value
	// for processes with a small heap.
	gcPercent = 400

	// DefaultConcurrency is how many handlers run at once, and how many messages are prefetched. The handlers return
	// immediately, so only the prefetch affects the results.
	DefaultConcurrency = 512

	insertConnections = 16
	fillConnections   = 2
	maxInserts        = 20_000 // more transactions would only take longer
	rawRounds         = 3
	maxRawMessages    = 200_000 // limited because all messages are built in memory first

	// These limits match the relay's defaults.
	maxInFlight   = 4096
	bytesInFlight = 64 << 20
)
