package pgtest

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
)

// Fill runs an insert for the numbers 1 to n, which it takes from generate_series($1::int, $2::int). Each statement
// gets a part of them: on a busy machine, one statement for all takes so long that the test counts as hung.
func Fill(tb testing.TB, pool *pgxpool.Pool, n int, insert string) {
	tb.Helper()
	const part = 10_000
	for from := 1; from <= n; from += part {
		if _, err := pool.Exec(tb.Context(), insert, from, min(from+part-1, n)); err != nil {
			tb.Fatal(err)
		}
	}
}
