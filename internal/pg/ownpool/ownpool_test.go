package ownpool_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/ownpool"
)

func TestUsersOfOnePoolShareOneOwnPoolUntilTheLastHasLeft(t *testing.T) {
	t.Parallel()
	app, err := pgxpool.New(t.Context(), "pool_max_conns=7") // never connects
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	borrowed := func() *pgxpool.Pool {
		pool, release := ownpool.Borrow(app)
		release()
		return pool
	}
	first, releaseFirst, err := ownpool.Open(app)
	if err != nil {
		t.Fatal(err)
	}
	second, releaseSecond, _ := ownpool.Open(app)
	if first == app || second != first || first.Stat().MaxConns() != 7 {
		t.Error("want one own pool with the application's limit")
	}
	releaseFirst()
	if borrowed() != first {
		t.Error("the own pool is gone while it has a user")
	}
	releaseSecond()
	if borrowed() != app {
		t.Error("the own pool outlives its users")
	}
	defer ownpool.Declare(app)()
	same, release, _ := ownpool.Open(app)
	release()
	if same != app {
		t.Error("a declared pool got a second one")
	}
}
