package guide

import (
	"context"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin/embedded"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

func Run(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()

	db, err := pgxpool.New(ctx, os.Getenv("JETMESH_DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()

	box := outbox.New(db)
	return service.Run(ctx, service.Config{
		DB:            db,
		NATSURL:       os.Getenv("JETMESH_NATS_URL"),
		Subscriptions: []mesh.Subscription{Loyalty(box)},
	})
}

func RunWithProbes(ctx context.Context, cfg service.Config, mux *http.ServeMux) error {
	s, err := service.New(cfg)
	if err != nil {
		return err
	}
	mux.Handle("/internal/", s.Handler())  // /internal/metrics and the probes
	prometheus.MustRegister(s.Collector()) // or only the metrics, in your own registry
	return s.Run(ctx)
}

func RunWithoutPool(ctx context.Context, subs []mesh.Subscription) error {
	return service.Run(ctx, service.Config{
		DatabaseURL:   os.Getenv("JETMESH_DATABASE_URL"),
		NATSURL:       os.Getenv("JETMESH_NATS_URL"),
		Subscriptions: subs,
	})
}

func RunAlone(ctx context.Context, db *pgxpool.Pool, subs []mesh.Subscription) error {
	return embedded.Run(ctx, embedded.Config{DB: db, Dir: "/var/lib/shop", Subscriptions: subs})
}
