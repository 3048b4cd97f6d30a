//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/retry"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHandlersWithoutTheirDatabaseAreAnOutage(t *testing.T) {
	meshtest.Jobs(t)
	for text, refusal := range map[string]error{
		"connection refused": &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED},
		"wrong password":     &pgconn.PgError{Code: pgerrcode.InvalidPassword, Message: "wrong password"},
	} {
		t.Run(text, func(t *testing.T) {
			incident(t, func(t *testing.T, o *onCall) {
				var mended atomic.Bool
				pool := pgtest.Reopen(t, o.Pool, func(c *pgx.ConnConfig) {
					dial := c.DialFunc
					c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
						if !mended.Load() {
							return nil, refusal
						}
						return dial(ctx, network, address)
					}
				})
				o.Relay(outbox.RelayConfig{})
				o.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
				o.write("mail", 15)
				time.Sleep(75 * time.Second)
				o.expectFirst("mail gets no database connection", text, "15 events", "Postgres back")
				o.expectHealth("mail", "starved attention")
				o.expectFinding("error", "subscription.pool", text)
				mended.Store(true)
				o.awaitCalm()
			})
		})
	}
}

//test:slow
func TestHandlersThatFinishNothingAndTypesWithoutAHandlerNeedAPerson(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
		sub.Concurrency = 2
		sub.Limit = mesh.Limit{Rate: 1, Per: time.Hour}
		o.Handle(sub, mesh.Handle(mesh.RawRoute("billing", "renamed"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
		o.writeSeparate("mail", 2)
		o.writeSeparate("billing", 1)
		time.Sleep(110 * time.Second)
		o.expectHealth("mail", "stalled notice")
		o.expectFirst("no handler", "Deploy a handler")
		o.expectHealth("billing", "blocked attention")
		o.expectFinding("warning", "subscription.lag", "has had no handler for order.created")
		o.writeSeparate("mail", 5)
		time.Sleep(5 * time.Second)
		o.expectFirst("mail has finished no event", "lock")
		o.expectHealth("mail", "stalled attention")
	})
}

//test:slow
func TestStallNeedsAPersonIfEventsOfOneAggregateQueueUp(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
		sub.Concurrency = 2
		sub.Limit = mesh.Limit{Rate: 1, Per: time.Hour}
		o.Handle(sub)
		o.write("mail", 2)
		time.Sleep(130 * time.Second)
		o.expectHealth("mail", "stalled notice")
		o.write("mail", 5)
		time.Sleep(20 * time.Second)
		o.expectHealth("mail", "stalled attention")
	})
}

func TestJobsThatShareAnAggregateAlertAfterFiveMinutes(t *testing.T) {
	for jobs, want := range map[int]string{20: "behind attention", 5: "healthy ok"} {
		t.Run(want, func(t *testing.T) {
			incident(t, func(t *testing.T, o *onCall) {
				o.Relay(outbox.RelayConfig{})
				sub := mesh.Handle(mesh.RawRoute("export", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
					time.Sleep(25 * time.Second)
					return nil
				})
				o.Handle(sub)
				o.write("export", jobs)
				time.Sleep(280 * time.Second)
				o.expectNobodyCalled()
				time.Sleep(50 * time.Second)
				o.expectHealth("export", want)
				problems := look[client.Overview](o, "/overview").Causes
				if advises := strings.Contains(fmt.Sprint(problems), "subs set export --unordered"); advises != (jobs == 20) {
					t.Errorf("the overview has %+v", problems)
				}
			})
		})
	}
}

//test:slow
func TestLongJobsWithAQueueNeedAPersonOnlyOnceTheyTimeOut(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		sub := mesh.Handle(mesh.RawRoute("export", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { <-ctx.Done(); return ctx.Err() })
		sub.Concurrency = 1
		sub.Timeout = 4 * time.Minute
		o.Handle(sub)
		o.writeSeparate("export", 4)
		for range 7 {
			time.Sleep(31 * time.Second)
			o.expectNobodyCalled()
			for _, f := range look[client.DoctorReport](o, "/doctor").Findings {
				if f.Subject == "export" && f.Level != "ok" {
					t.Fatalf("doctor says: %s", f.Found)
				}
			}
		}
		time.Sleep(90 * time.Second)
		o.expectHealth("export", "stalled attention")
	})
}

//test:slow
func TestLongJobExplainsOnlyTheWaitsThatItCauses(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		for consumer, slots := range map[string]int{"full": 1, "roomy": 9} {
			sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
				select {
				case <-ctx.Done():
				case <-time.After(100 * time.Second):
				}
				return errors.New("the report is empty")
			})
			sub.Concurrency = slots
			sub.Timeout = 10 * time.Minute
			o.Handle(sub)
			o.writeSeparate(consumer, 4)
		}
		stalled := func() (consumers []string) {
			for _, f := range look[client.DoctorReport](o, "/doctor").Findings {
				if f.Check == "outbox.stalled" && f.Level != "ok" {
					consumers = append(consumers, f.Subject)
				}
			}
			return consumers
		}
		time.Sleep(80 * time.Second)
		if got := stalled(); len(got) > 0 {
			t.Errorf("doctor calls %v stalled while their jobs run", got)
		}
		time.Sleep(50 * time.Second)
		o.expectHealth("full", "blocked notice")

		runStatements(t, o.Env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, tracked_status, next_retry_at, updated_at)
			values (gen_random_uuid(), 'roomy', 't', 'a', '1', '{}', 'application/json', 't', 'failed', 'failed', now() - interval '4 minutes', now() - interval '4 minutes')`)
		if got := strings.Join(stalled(), " "); got != "roomy" {
			t.Errorf("doctor calls %q stalled, want the consumer whose retry waits beside free slots", got)
		}
	})
}

func TestRelayThatCannotMoveScheduledEventsTellsWhy(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		runStatements(t, o.Env, `create function broken() returns trigger language plpgsql as 'begin raise exception ''no such luck''; end'`,
			`create trigger broken before delete on mesh.scheduled for each row execute function broken()`)
		o.Relay(outbox.RelayConfig{})
		e := meshtest.Event("mail")
		e.NotBefore = time.Now().Add(time.Second)
		o.Write(e)
		time.Sleep(45 * time.Second)
		o.expectFirst("The relay of", "no such luck")
	})
}

//test:slow
func TestRetryingEventNeitherHidesABacklogNorCountsAsOne(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		var calls atomic.Int64
		sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
			if calls.Add(1) == 1 {
				return mesh.RetryAfter(50*time.Minute, errors.New("the mailbox is full"))
			}
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Second):
			}
			return nil
		})
		sub.Concurrency = 1
		o.Handle(sub)
		o.writeSeparate("mail", 1)
		time.Sleep(6 * time.Minute)
		o.writeSeparate("mail", 120)
		time.Sleep(time.Minute)
		o.expectHealth("mail", "blocked notice")
		if causes := look[client.Overview](o, "/overview").Causes; len(causes) != 1 {
			t.Errorf("the retry's wait counts as a backlog: %+v", causes)
		}
		time.Sleep(30 * time.Minute)
		o.expectFirst("mail is behind", "Concurrency")
		o.expectHealth("mail", "behind attention")
		o.expectFinding("warning", "subscription.lag", "is behind", "Concurrency") // and not that it has no process
	})
}

func TestRelayThatFailsAtEveryStartTellsWhy(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		runStatements(t, o.Env, `create function broken() returns trigger language plpgsql as 'begin raise exception ''no such luck''; end'`,
			`create trigger broken before update on mesh.meta for each row execute function broken()`)
		relay, _ := o.Relay(outbox.RelayConfig{})
		o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
		o.write("mail", 1)
		time.Sleep(45 * time.Second)
		o.expectFirst("The relay of", "no such luck")
		o.expectFinding("error", "process.failing", "no such luck")
		if err := relay.Ready(); err == nil || strings.Contains(err.Error(), "luck") {
			t.Errorf("Ready returned %v, want an error without details", err)
		}
		runStatements(t, o.Env, `drop trigger broken on mesh.meta`)
		o.awaitCalm()
		if err := relay.Ready(); err != nil {
			t.Error(err)
		}
	})
}

func TestServiceThatReachesOnlyPostgresTellsWhy(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		way := &door{server: o.nats}
		service := *o.Env
		service.NC = o.nats.Conn(nats.InProcessServer(way))
		service.Mesh.Instance = "shop-7"
		service.Handle(outbox.Handle(outbox.New(o.Pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
		o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
		way.closed.Store(true)
		if err := service.NC.ForceReconnect(); err != nil {
			t.Fatal(err)
		}
		o.write("mail", 3)
		time.Sleep(100 * time.Second)
		o.expectFirst("shop-7", "no connection to NATS")
		o.expectHealth("mail", "no-process attention")
		o.expectFinding("error", "process.failing", "shop-7")
		way.closed.Store(false)
		o.awaitCalm()
	})
}

func TestResetThatFailsOrHangsIsNamedUntilItIsGivenUp(t *testing.T) {
	for name, fails := range map[string]bool{"no such table": true, "OnReset has not returned": false} {
		t.Run(name, func(t *testing.T) {
			incident(t, func(t *testing.T, o *onCall) {
				o.Relay(outbox.RelayConfig{PollInterval: 5 * time.Second})
				placed := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
				o.Handle(outbox.Handle(outbox.New(o.Pool), placed.Subscriber("loyalty", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }),
					outbox.OnReset(outbox.New(o.Pool), "loyalty", func(ctx context.Context, _ pgx.Tx) error {
						if !fails {
							<-ctx.Done()
						}
						return errors.New("no such table")
					}))
				time.Sleep(10 * time.Second)
				op := topics.Operator{DB: o.Pool, Mesh: o.NewMesh()}
				if _, err := op.Rebuild(t.Context(), "loyalty", mesh.FromOldest, topics.RebuildOptions{Reset: true, Force: true}); !errors.Is(err, topics.ErrUnfinished) {
					t.Fatal(err)
				}
				time.Sleep(80 * time.Second)
				o.expectFirst(name)
				o.expectHealth("loyalty", "rebuilding attention")
				if fails {
					time.Sleep(15 * time.Minute)
					o.expectFirst("given up", name, "--reset")
				}
			})
		})
	}
}

func TestOverviewNamesWhatDoctorFindsWrongWithAServer(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.awaitCalm()
		m := o.NewMesh()
		if err := m.JetStream().DeleteStream(t.Context(), m.Names.CommandsStream()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		o.expectFirst(m.Names.CommandsStream(), "topology apply")
	})
}

func TestDurableWithAnotherFilterIsNamed(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		m, _ := o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
		time.Sleep(time.Second)
		durable, err := m.JetStream().Consumer(t.Context(), m.Names.EventsStream(), "own_mail")
		if err != nil {
			t.Fatal(err)
		}
		cfg := durable.CachedInfo().Config
		cfg.FilterSubjects = nil
		cfg.FilterSubject = "mesh.events.nomail.>"
		if _, err := m.JetStream().UpdateConsumer(t.Context(), m.Names.EventsStream(), cfg); err != nil {
			t.Fatal(err)
		}
		o.expectFirst("filter of its durable was changed", "own_mail")
		if err := m.JetStream().DeleteConsumer(t.Context(), m.Names.EventsStream(), "own_mail"); err != nil {
			t.Fatal(err)
		}
		o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
		o.awaitCalm()
	})
}

func TestHandlersWhoseDatabaseRefusesNotesTellWhyAndSpendNoAttempt(t *testing.T) {
	for code, remedy := range map[string]string{pgerrcode.ReadOnlySQLTransaction: "writable", pgerrcode.InsufficientPrivilege: "migrate grants", pgerrcode.UndefinedTable: "migrate up"} {
		t.Run(code, func(t *testing.T) {
			incident(t, func(t *testing.T, o *onCall) {
				runStatements(t, o.Env, `create function refuse() returns trigger language plpgsql as 'begin raise exception ''no notes'' using errcode = ''`+code+`''; end'`,
					`create trigger refuse before insert on mesh.inbox for each row execute function refuse()`)
				o.Relay(outbox.RelayConfig{})
				sub := outbox.Handle(outbox.New(o.Pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })
				sub.MaxAttempts = 1
				o.Handle(sub)
				o.write("mail", 2)
				time.Sleep(45 * time.Second)
				o.expectFirst("no notes", remedy)
				o.expectHealth("mail", "process-failing attention")
				runStatements(t, o.Env, `drop trigger refuse on mesh.inbox`)
				o.awaitCalm()
			})
		})
	}
}

//test:slow
func TestReceiverThatGetsNoAlertIsNamed(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		rules := notify.NewRules(o.NewMesh())
		rule, err := rules.Create(t.Context(), notify.Rule{Name: "on call", Enabled: true, Source: notify.SourceAll, Receivers: []notify.Receiver{{Kind: notify.KindEmail, Target: "ops@example.com"}}}, "ann")
		if err != nil {
			t.Fatal(err)
		}
		o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }))
		o.write("mail", 1)
		time.Sleep(3 * time.Minute) // the server has no mail server
		o.expectFirst("Sending notifications", "on call", "gets nothing", "rules test")
		o.expectFinding("error", "process.failing", "on call")
		rule.Enabled = false
		if _, err := rules.Update(t.Context(), rule, "ann"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		o.expectFirst("exhausted")
	})
}

func TestOneStuckProcessBesideAWorkingOneIsNamed(t *testing.T) {
	meshtest.Jobs(t)
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		locked, unlock := context.WithCancel(t.Context())
		defer unlock()
		for instance, wait := range map[string]func(){"shop-1": func() {}, "shop-2": func() { <-locked.Done() }} {
			service := *o.Env
			service.Mesh.Instance = instance
			sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { wait(); return nil })
			sub.Concurrency = 2
			service.Handle(sub)
		}
		for range 55 {
			o.write("mail", 1)
			time.Sleep(2 * time.Second)
		}
		if overview := look[client.Overview](o, "/overview"); len(overview.Causes) != 1 || !strings.Contains(overview.Causes[0].Text, "in process shop-2") {
			t.Errorf("the stuck process is not named: %s %+v", overview.Verdict, overview.Causes)
		}
		unlock()
		o.awaitCalm()
	})
}

func TestProcessWithALongJobIsNotStuckWhenAnotherFinishesItsOwn(t *testing.T) {
	meshtest.Jobs(t)
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		for _, takes := range []time.Duration{5 * time.Minute, 90 * time.Second} {
			sub := mesh.Handle(mesh.RawRoute("export", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { return retry.Sleep(ctx, takes) })
			sub.Concurrency = 1
			sub.Timeout = 10 * time.Minute
			o.Handle(sub)
		}
		o.write("export", 8)
		time.Sleep(115 * time.Second)
		o.expectHealth("export", "stalled notice") // of the long run, which calls nobody
		o.expectNobodyCalled()
	})
}

func TestStallDoesNotEndWithItsHandlersTimeout(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { <-ctx.Done(); return ctx.Err() })
		sub.Timeout = 20 * time.Second
		o.Handle(sub)
		for range 5 {
			e := meshtest.Event("mail")
			e.AggregateID = "one"
			o.Write(e)
		}
		time.Sleep(100 * time.Second)
		o.expectFirst("runs into its Timeout")
	})
}

func TestWebhookQueuesThatCannotBeReadAreNamed(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		m := o.NewMesh()
		if err := m.JetStream().DeleteStream(t.Context(), "MESH_HOOKS"); err != nil {
			t.Fatal(err)
		}
		o.Run("queues", func(ctx context.Context) error {
			hookqueue.NewRunner(m, 0, func(string) *hookqueue.Handler { return nil }).Run(ctx)
			return nil
		})
		time.Sleep(time.Minute)
		o.expectFirst("MESH_HOOKS", "jetmesh topology apply")
		if causes := fmt.Sprint(look[client.Overview](o, "/overview").Causes); !strings.Contains(causes, "role webhook keeps failing") {
			t.Errorf("no problem names the process: %s", causes)
		}
	})
}

func TestPostponedEventIsNotCalledStalled(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			return mesh.Postpone(time.Hour, errors.New("closed"))
		}))
		o.write("mail", 1)
		time.Sleep(3 * time.Minute)
		for _, f := range look[client.DoctorReport](o, "/doctor").Findings {
			if f.Check == "outbox.stalled" && f.Level != "ok" {
				t.Errorf("doctor says: %s", f.Found)
			}
		}
	})
}

func TestOneNameOnTwoDatabasesIsNamedByTheWaitingProcessAndTheOverview(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var logs []*logtest.Log
		var stop func()
		other := faketime.Pool(t)
		for _, pool := range []*pgxpool.Pool{o.Pool, other} {
			service, log := *o.Env, new(logtest.Log)
			service.Log = zerolog.New(log)
			logs = append(logs, log)
			_, stop = service.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("welcome", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
			time.Sleep(time.Second)
		}
		o.write("welcome", 20)
		time.Sleep(70 * time.Second)
		names := []string{o.Pool.Config().ConnConfig.Database + ".mesh", other.Config().ConnConfig.Database + ".mesh"}
		o.expectFirst(append(names, "name of its own", "jetmesh subs move welcome welcome")...)
		o.expectHealth("welcome", "divided attention")
		o.expectFinding("warning", "subscription.programs", names...)
		if logs[0].Has("another database") || !logs[1].Has(append(names, "bound to another database")...) {
			t.Errorf("the processes have logged:\n%s\n%s", logs[0], logs[1])
		}
		stop() // as at the end of a move
		o.awaitCalm()
	})
}

func TestServiceThatCannotStoreCheckpointsIsNamed(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		m, _ := o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
		o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
		if _, err := m.JetStream().Publish(t.Context(), "$KV."+m.Names.FloorsBucket()+"."+m.Names.OwnerDurable("mail"), []byte("no JSON")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Second)
		o.expectFirst("A query of this admin server fails") // it reads the checkpoint too
		o.expectFinding("error", "process.failing", "checkpoint the durable of mail")
	})
}
