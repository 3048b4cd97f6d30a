package sim

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/outbox"
)

// A world is the servers and processes of one run, and what the oracle knows about them. Only the goroutine that plays
// the history changes it, apart from the journal.
type world struct {
	t        *testing.T
	history  History
	features []*feature
	settings settings
	began    time.Time
	log      zerolog.Logger

	nats      *faketime.Server
	store     string // JetStream's folder
	databases []*database
	processes []*process
	states    sync.Map // see stateOf

	restorable *database // has no admin server, and is not among databases; nil without the feature restores
	further    *database // likewise, of the feature bindings

	events  []*event
	readers []*reader
	journal journal
	kills   atomic.Int64
	mended  atomic.Bool // the handlers' scripts no longer fail
	phase   phase

	postgresDown atomic.Bool
	streamLimit  atomic.Int64 // the bytes of a full stream, or 0
}

type settings map[string]string

func (s settings) duration(name string) time.Duration { return duration(s[name]) }

// A database has an outbox, and the table in which handlers have their effects.
type database struct {
	name string
	pool *pgxpool.Pool // knows no faults
	down atomic.Bool   // the processes cannot connect to it
}

// Template prepares the databases of a world.
func Template(ctx context.Context, url string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := outbox.Migrate(ctx, conn); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `create table effect (
		n serial, reader text not null, mark text not null, edited bool not null, amount int not null, at timestamptz not null)`)
	return err
}

func newWorld(t *testing.T, h History, log io.Writer) *world {
	w := &world{t: t, history: h, features: h.used(), settings: settings{}, began: time.Now(), store: t.TempDir()}
	w.journal.offers = map[[2]string]int{}
	w.journal.acted = map[string]bool{}
	w.journal.excused = map[[2]string]bool{}
	w.log = zerolog.New(zerolog.ConsoleWriter{Out: zerolog.SyncWriter(log), NoColor: true, FormatTimestamp: func(any) string { return w.clock(time.Now()) },
		FieldsExclude: []string{"instance", "stack", "schema"}}).Level(zerolog.InfoLevel).With().Timestamp().Logger()
	for _, f := range features {
		for name, values := range f.settings {
			w.settings[name] = strings.Fields(values)[0]
		}
	}
	for _, l := range h {
		if l.verb() == "set" {
			name, value, _ := strings.Cut(l[1], "=")
			w.settings[name] = value
		}
	}
	w.nats = faketime.NATS(t, natsd.Config{StoreDir: w.store})
	for _, f := range w.features {
		if f.start != nil {
			f.start(w)
		}
	}
	return w
}

func (w *world) addOutbox(name string) {
	db := &database{name: name, pool: faketime.SkewedPool(w.t, w.settings.duration("skew"))}
	w.databases = append(w.databases, db)
	for n := range number(w.settings["relays"]) {
		w.addProcess(fmt.Sprintf("relay-%s%d", name, n+1), db.runRelay)
	}
	for n := range number(w.settings["admins"]) {
		w.addProcess(fmt.Sprintf("admin-%s%d", name, n+1), db.runAdmin)
	}
}

// database returns the first database if the world has none of that name.
func (w *world) database(name string) *database {
	return w.databases[max(slices.IndexFunc(w.databases, func(db *database) bool { return db.name == name }), 0)]
}

// allDatabases includes those without an admin server.
func (w *world) allDatabases() []*database {
	return filter(append(slices.Clone(w.databases), w.restorable, w.further), func(db *database) bool { return db != nil })
}

// clock shows a time as the seconds since the run began.
func (w *world) clock(t time.Time) string { return fmt.Sprintf("%.2fs", t.Sub(w.began).Seconds()) }

// within returns a context that ends after d.
func within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	time.AfterFunc(d+time.Second, cancel)
	return ctx
}
