package bench

import (
	"io"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/outbox"
)

// Config configures the benchmark. Executable, NATSConf, Schema, Prefix, Events, Payload, Rate, Duration and Progress are
// required.
type Config struct {
	Executable    string        // path of jetmesh, which is started as the NATS server and as the relay
	NATSConf      []byte        // configuration of the NATS server
	DatabaseURL   string        // server on which the run creates its database; default: a private server
	Schema        outbox.Schema // Postgres schema of the outbox
	Prefix        string        // prefix of the mesh's streams and subjects
	Events        int           // events in each throughput phase
	Payload       int           // payload size in bytes, at least 2
	Rate          int           // events per second in phases with a fixed rate
	Duration      time.Duration // length of a fixed-rate phase without warm-up
	Silence       time.Duration // idle time after the latency phase, before one more event; 0 skips that event
	Phases        []string      // default DefaultPhases
	Concurrency   int           // handlers that run at once; default DefaultConcurrency
	SharedBuffers int           // shared_buffers of the private Postgres in MiB; default: Postgres's own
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
