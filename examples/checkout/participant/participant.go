// Package participant answers the calls of sagas over HTTP. A call may be repeated, or arrive after its compensation: it counts once.
package participant

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// Prepare creates a service's schema and, by the given SQL, its tables.
func Prepare(ctx context.Context, db *pgxpool.Pool, schema outbox.Schema, tables string) error {
	if err := saga.CreateBarrier(ctx, db, schema); err != nil {
		return err
	}
	_, err := db.Exec(ctx, tables)
	return err
}

// Handler serves path/{key}. PUT runs do, and answers with the JSON that the query answer finds by the key; an error of do refuses
// the call for good, with 409. DELETE runs the statement undo with the key.
func Handler[R any](p saga.Participant, path string, do func(context.Context, pgx.Tx, string, R) error, answer, undo string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT "+path+"/{key...}", func(w http.ResponseWriter, r *http.Request) {
		var request R
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		ctx, key := r.Context(), r.PathValue("key")
		var body []byte
		err := p.Forward(ctx, key, func(tx pgx.Tx) error { return do(ctx, tx, key, request) })
		if err == nil {
			err = p.DB.QueryRow(ctx, answer, key).Scan(&body)
		}
		reply(w, body, err)
	})
	mux.HandleFunc("DELETE "+path+"/{key...}", func(w http.ResponseWriter, r *http.Request) {
		ctx, key := r.Context(), r.PathValue("key")
		reply(w, nil, p.Compensate(ctx, key, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, undo, key)
			return err
		}))
	})
	return mux
}

func reply(w http.ResponseWriter, body []byte, err error) {
	switch {
	case err == nil && body == nil:
		w.WriteHeader(http.StatusNoContent)
	case err == nil:
		w.Write(body)
	case errors.Is(err, saga.ErrCompensated) && !errors.As(err, new(*pgconn.PgError)): // errors of Postgres are for the log
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.As(err, new(*mesh.FieldError)): // a malformed key
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		log.Print(err)
		http.Error(w, "try again", http.StatusInternalServerError)
	}
}
