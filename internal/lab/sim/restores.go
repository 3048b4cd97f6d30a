package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
)

// restores gives orders, report and the tap a database of their own, and sets it back to a backup. That database has no admin
// server, and has a relay only for [followUpScript] and [clashes]. The other handlers keep theirs, which loses nothing.
var restores = feature{
	name: "restores",
	// These take away the rows or marks that a recovery needs, or end a loss in another way.
	excludes: []string{"erasure", "nats-wipes", "moves", "refills", "rebuilds", "resets"},
	words: map[string]string{
		"restoring":     "by=_ by=kill by=sessions by=sessions",
		"server":        "_ standby",
		"steps-recover": "operator:state operator:read operator:sql relay:state relay:commit relay:sql relay:event handler:state handler:read handler:ack",
	},
	ops: []op{
		{"backup", 2, backUp},
		{"restore {restoring} onto={server}; {recover|recover|wait 1s}; bring-back", 2, restore},
		{"replay-follow-ups", 0, replayFollowUps},
		{"bring-back", 1, func(w *world, _ line) bool { return w.bringBack() }},
		{"recover watch={||5s|1m}", 2, func(w *world, l line) bool { return w.recoverLosses(duration(l.arg("watch"))) }},
	},
	situations: []situation{
		{name: "restored", lines: "{emit}; wait {10ms|3s}; backup; {emit}; {emit} in=beta; {emit}; wait {300ms|6s|6s}; restore {restoring} onto={server}; {emit}; ...; bring-back"},
		{name: "unrecovered", lines: "backup; {emit}; {emit} in=beta; wait {6s|70s}; restore {restoring} onto={server}; {emit}; bring-back; wait {10ms|3s|65s}"},
		{name: "overtaking", needs: "ordering", lines: "backup; {emit}; {emit}; wait {300ms|6s|6s}; restore by=sessions onto={server}; {emit}; wait {10ms|3s|20s}; {emit}"},
		{name: "outdated", needs: "retention", lines: "backup; {emit}; idle {55s|100s|130s}; {emit}; wait 6s; restore; ...; bring-back"},
		{name: "backed-up", lines: "backup; {emit}; {emit}; wait 3s; ...; restore {restoring} onto={server}; {emit}; recover; bring-back"},
	},
	next: map[string]string{
		"restored": "recover recover recover burst", "unrecovered": "recover", "outdated": "recover", "overtaking": "recover recover restart kill adopt burst",
		"backed-up": "retrying exhausted running lagging paused unrelayed flood idle recurring scheduled",
		"recover":   "bring-back bring-back burst kill restart recover skip restore", "bring-back": "burst recover kill",
		"retrying": "backup restore", "exhausted": "backup restore", "running": "backup restore", "lagging": "backup restore",
	},
	start: func(w *world) {
		w.restorable = &database{name: "gamma", pool: faketime.SkewedPool(w.t, w.settings.duration("skew"))}
		// It is a copy of the template, and may have no relay that would give it an identity.
		must(w.restorable.pool.Exec(call(), `update mesh.meta set home = mesh.home(), source_id = gen_random_uuid()`))
		startFollowUps(w)
	},
	subscriptions: handleFollowUps,
	afterLine: func(w *world, _ line) {
		w.watchRecovery()
		checkOverdueAlarms(w)
	},
	heal: func(w *world) {
		if w.bringBack() {
			time.Sleep(startup)
		}
	},
	repair: func(w *world) {
		if slices.ContainsFunc(w.losses(), (*loss).awaitsRecover) {
			w.recoverLosses(0)
		}
		w.acceptPurged()
	},
	safety: func(w *world, f *facts) {
		w.watchRecovery()
		checkAlarms(w, f)
	},
	atRest: func(w *world, f *facts) {
		checkFollowUps(w, f)
		checkStandstills(w, f)
		checkRecovered(w, f)
	},
	finish: checkLosses,
}

type restoreState struct {
	backup  *backup
	stopped []string // the processes that wait for the line bring-back
	losses  []*loss
	repairs []*span // from a recover until a report is complete
}

type backup struct {
	rows      map[string][]string // by table
	sequences string              // as JSON
	marked    bool                // otherwise it cannot be told from a new copy of the template
}

// A loss is what one restore has taken, which may be nothing.
type loss struct {
	replaces []*loss // the earlier ones whose repair was not complete
	at       time.Time
	effects  []lostEffect
	running  []settings // of the handlers' processes that have outlived it
	// provable says that the product can know of the loss. It cannot if a kill came before the mark was raised.
	provable bool
	asked    bool // a line has checked its alarm

	tries      int       // of recover; one that fails may have approved the repair
	recovered  time.Time // when recover first succeeded
	reopened   time.Time // when a report first said that all relays have reopened their rows
	needed     bool      // as that recover said
	outOfOrder []string  // the readers for which a report has said so
	purged     []string  // the readers for which a report has said that purged events stay lost
	closed     bool      // a report was complete, or the run is over
}

type lostEffect struct {
	reader *reader
	event  *event
	marked bool // its process had the time to raise the mark
	acked  bool // so only a recovery brings it back
}

func (l *loss) awaitsRecover() bool { return l.recovered.IsZero() }

func (w *world) losses() []*loss { return stateOf[restoreState](w).losses }

// isRestorable reports whether a reader has its effects in the database that is restored.
func (w *world) isRestorable(reader string) bool {
	return w.restorable != nil && slices.Contains([]string{"orders", "report", "audit", followUp.Consumer}, w.handlerOf(reader))
}

// relayRestorable gives the restored database a relay.
func (w *world) relayRestorable() {
	if name := "relay-" + w.restorable.name + "1"; w.process(name) == nil {
		w.addProcess(name, w.restorable.runRelay)
	}
}

// backUp reads all tables in one snapshot, while the handlers work.
func backUp(w *world, _ line) bool {
	ctx, b := call(), &backup{rows: map[string][]string{}}
	check(pgx.BeginTxFunc(ctx, w.restorable.pool, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
		tables, _ := tx.Query(ctx, `select schemaname || '.' || tablename from pg_tables where schemaname in ('mesh', 'public')`)
		for _, table := range must(pgx.CollectRows(tables, pgx.RowTo[string])) {
			rows, _ := tx.Query(ctx, `select t::text from `+table+` t`)
			b.rows[table] = must(pgx.CollectRows(rows, pgx.RowTo[string]))
		}
		return tx.QueryRow(ctx, `select exists (select from mesh.mark where raised_at is not null),
			(select json_object_agg(schemaname || '.' || sequencename, last_value)::text from pg_sequences where schemaname in ('mesh', 'public'))`,
		).Scan(&b.marked, &b.sequences)
	}))
	stateOf[restoreState](w).backup = b
	return false
}

// restore ends the database's processes, and puts the latest backup back. The database keeps its identity, as after a base
// backup. The processes stay down until a line starts them. With by=sessions they keep running, and connect again.
func restore(w *world, l line) bool {
	state, db := stateOf[restoreState](w), w.restorable
	if state.backup == nil {
		return false
	}
	if l.arg("by") != "sessions" {
		for _, i := range slices.Concat(w.instances("handler"), w.instances("relay-"+db.name)) {
			if p := w.process(i.name); l.arg("by") == "kill" || !w.stop(p) {
				w.kill(p)
			}
			state.stopped = append(state.stopped, i.name)
		}
	}
	db.down.Store(true)
	defer db.down.Store(false)
	time.Sleep(10 * time.Millisecond)
	db.endSessions()

	w.adoptOccurrences(false) // their effects may be lost too
	before := w.observe()
	w.noteSentOrders()
	db.putBack(state.backup)
	// Only a new timeline tells a relay of a short loss, since the WAL position does not go back here.
	newServer := l.arg("onto") == "standby" || w.hasShop()
	if newServer {
		db.changeServer(len(state.losses) + 1)
	}
	after, loss := w.observe(), &loss{at: time.Now(), replaces: filter(state.losses, func(l *loss) bool { return !l.closed })}
	w.noteLostOrders(loss)
	for _, i := range w.instances("handler") {
		loss.running = append(loss.running, i.settings)
	}
	for _, r := range filter(w.readers, func(r *reader) bool { return w.isRestorable(r.name) && len(loss.running) > 0 }) {
		r.holdUp().endIn(reconnectWithin)
	}
	for _, x := range before.effects {
		if len(after.effectsOf(x.Reader, x.Mark)) == 0 {
			lost := w.describeLost(before, x, l.arg("by") == "sessions", newServer)
			loss.effects = append(loss.effects, lost)
			loss.provable = loss.provable || lost.marked
			w.log.Info().Bool("marked", lost.marked).Bool("acked", lost.acked).Msgf("the restore takes %s from %s", x.Mark, x.Reader)
		}
	}
	state.losses = append(state.losses, loss)
	return len(loss.effects) > 0
}

// endSessions keeps a request that a fault has held back from arriving after the restore. The test kit's session stays.
func (db *database) endSessions() {
	conn := must(db.pool.Acquire(call()))
	defer conn.Release()
	db.pool.Reset()
	must(conn.Exec(call(), `select pg_terminate_backend(pid, 10000) from pg_stat_activity
		where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid() and application_name <> 'faketime'`))
}

func (db *database) putBack(b *backup) {
	ctx := call()
	check(pgx.BeginFunc(ctx, db.pool, func(tx pgx.Tx) error {
		must(tx.Exec(ctx, `set local session_replication_role = replica`)) // no trigger fires
		for table, rows := range b.rows {
			must(tx.Exec(ctx, `delete from `+table))
			if len(rows) > 0 {
				must(tx.Exec(ctx, `insert into `+table+` overriding system value select * from unnest($1::text[]::`+table+`[])`, rows))
			}
		}
		_, err := tx.Exec(ctx, `select setval(key, coalesce(value::bigint, 1), value is not null) from json_each_text($1::text::json)`, b.sequences)
		return err
	}))
}

// changeServer makes the database look as if it ran on another server, with a timeline of its own. n counts the restores.
func (db *database) changeServer(n int) {
	must(db.pool.Exec(call(), fmt.Sprintf(`
		do $$ begin
			if to_regproc('first_start_time') is null then
				alter function pg_catalog.pg_postmaster_start_time() rename to first_start_time;
				alter function pg_catalog.pg_walfile_name(pg_lsn) rename to first_walfile_name;
			end if;
		end $$;
		create or replace function pg_catalog.pg_postmaster_start_time() returns timestamptz language sql stable
			return first_start_time() + interval '%d s';
		create or replace function pg_catalog.pg_walfile_name(pg_lsn) returns text language sql
			return '%08X' || substr(first_walfile_name($1), 9)`, n, n+1)))
}

// reconnectWithin is how long a handler may wait after its session has ended.
const reconnectWithin = 2 * time.Second

// markWithin is how long after its work a process has certainly raised the mark, and copied it to NATS.
const markWithin = 4 * time.Second

func (w *world) describeLost(f *facts, x effect, keepsRunning, newServer bool) lostEffect {
	lost := lostEffect{reader: w.reader(x.Reader), event: w.event(x.Mark)}
	runs := filter(f.runsOf(x.Reader, x.Mark), func(r run) bool { return !r.began.After(x.At) && !r.ended.Before(x.At) })
	if len(runs) > 0 { // or its process was killed at that moment
		r := runs[0]
		committed := slices.MaxFunc([]time.Time{r.ended, r.batchEnded}, time.Time.Compare)
		from, to := committed.Add(-patience), committed.Add(markWithin)
		lost.acked = !w.hit(from, to, r.process)
		lost.marked = lost.acked && stateOf[restoreState](w).backup.marked && !w.mayLackLogins(lost.reader, from, to)
		if keepsRunning && (to.After(time.Now()) || w.mayLackConnection(from, to)) {
			// On another server, a process that lives on looks for the notes of its unmarked work.
			mayDie := w.history.has("by=kill") || slices.ContainsFunc(w.features, func(f *feature) bool { return f.fault })
			lost.marked = lost.marked && newServer && !mayDie
		}
	}
	if !lost.acked {
		const dispatched = `select exists (select from mesh.outbox where consumer = $1 and trace_id = $2 and status = 'dispatched')`
		check(lost.event.outbox.pool.QueryRow(call(), dispatched, x.Reader, x.Mark).Scan(&lost.acked))
	}
	return lost
}

// bringBack starts the processes that restores have ended.
func (w *world) bringBack() (started bool) {
	state := stateOf[restoreState](w)
	for _, name := range state.stopped {
		if p := w.process(name); p != nil && w.start(p) {
			started = true
		}
	}
	state.stopped = nil
	return started
}

// recoverLosses does what `jetmesh recover` does, and watches the progress for some time. It approves the repair even if
// none is needed, which must do no harm.
func (w *world) recoverLosses(watch time.Duration) bool {
	state, began := stateOf[restoreState](w), time.Now()
	owed := filter(state.losses, (*loss).awaitsRecover)
	for _, l := range owed {
		l.tries++
	}
	if len(owed) > 0 {
		state.repairs = append(state.repairs, &span{from: began})
	}
	var found, started recovery.Report
	err := w.direct(w.restorable, func(ctx context.Context, _ *instance, op operator.Operator) (err error) {
		if found, err = recovery.Inspect(ctx, op, recovery.Options{}); err != nil {
			return err
		}
		w.checkNeeded(found)
		w.checkReport(found)
		vanished, err := recovery.FindVanished(ctx, op, found.WentBackTo)
		if err != nil {
			return err
		}
		w.checkVanished(vanished)
		if err := recovery.NoteVanished(ctx, op, vanished); err != nil {
			return err
		}
		started, err = recovery.Start(ctx, op, recovery.Options{})
		return err
	})
	if err != nil || len(owed) == 0 {
		return false
	}
	for _, l := range owed {
		l.recovered = time.Now()
		l.needed = found.Needed()
	}
	if found.Needed() { // the repair covers all since the surviving mark
		owed[len(owed)-1].provable = true
	}
	w.checkReport(started)
	w.watchReopening(watch)
	return found.Needed()
}

// acceptPurged does what `jetmesh recover --accept` does, once only purged events are missing.
func (w *world) acceptPurged() {
	purged := slices.ContainsFunc(w.losses(), func(l *loss) bool { return len(l.purged) > 0 })
	if !purged || slices.ContainsFunc(w.losses(), func(l *loss) bool { return !l.closed }) {
		return
	}
	_ = w.direct(w.restorable, func(ctx context.Context, _ *instance, op operator.Operator) error { // the next round tries again
		return recovery.Accept(ctx, op)
	})
}

// inspect reads a report on connections that know no faults.
func (w *world) inspect(db *database) (recovery.Report, error) {
	op := w.observer(db)
	defer op.Mesh.Conn().Close()
	return recovery.Inspect(call(), op, recovery.Options{})
}

// observer returns an operator whose connections know no faults. The caller closes the one to NATS.
func (w *world) observer(db *database) operator.Operator {
	return operator.Operator{DB: db.pool, Mesh: must(mesh.New(w.nats.Conn(), mesh.Config{}))}
}
