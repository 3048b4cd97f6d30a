package contracts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

const (
	maxRetired = 1000
	// maxPushedBytes bounds the total size of an outbox's pushed files, because every check reads them all.
	maxPushedBytes = 32 << 20
)

// A service is a deployed service whose contracts file was pushed to an outbox.
type service struct {
	shape.File
	outbox   string
	pushedAt time.Time
	retired  []shape.Writer       // the writers that earlier files had, and this one lacks
	since    map[string]time.Time // when each writer was first pushed or was retired, by its hash
}

func serviceOf(s client.ContractService, outbox string) (pushed service, err error) {
	pushed.outbox, pushed.pushedAt = outbox, s.PushedAt
	if pushed.File, err = shape.ParseFile(s.File); err == nil {
		err = errors.Join(json.Unmarshal(s.Retired, &pushed.retired), json.Unmarshal(s.Since, &pushed.since))
	}
	return pushed, err
}

// PushContracts stores the file of a deployed service in Postgres, where it outlives a lost NATS store.
func (h *Handlers) PushContracts(ctx context.Context, r handler.In[client.PushContractsParams, client.ContractPush]) (handler.Out, error) {
	file, err := parseFile("file", r.Body.File)
	switch {
	case err != nil:
		return handler.Out{}, err
	case file.Service != r.Id || bounds.HasControl(r.Id):
		return handler.Out{}, &mesh.FieldError{Field: "file", Reason: fmt.Sprintf("belongs to the service %.80q, not %.80q", file.Service, r.Id)}
	}
	pushed := client.ContractService{Name: r.Id}
	err = pgx.BeginTxFunc(ctx, h.DB, readcommitted.Options, func(tx pgx.Tx) error {
		all, err := h.services(ctx, tx)
		if err != nil {
			return err
		}
		var old service
		size := len(r.Body.File)
		for _, s := range all {
			if s.Name != r.Id {
				size += len(s.File)
			} else {
				old, _ = serviceOf(s, "") // a file that cannot be read is replaced
			}
		}
		if size > maxPushedBytes {
			return problem.New(http.StatusConflict, problem.CodeConflict,
				fmt.Sprintf("the outbox would have over %d MiB of contracts files: remove those of old services with `jetmesh contracts rm`", maxPushedBytes>>20))
		}
		if err := tx.QueryRow(ctx, `select now()`).Scan(&pushed.PushedAt); err != nil {
			return err
		}
		retired := retiredBy(file, append(old.retired, old.Writers...))
		since := map[string]time.Time{}
		for _, w := range slices.Concat(file.Writers, retired) {
			since[w.Hash()] = cmp.Or(old.since[w.Hash()], pushed.PushedAt)
		}
		_, err = tx.Exec(ctx, h.Schema.SQL(`insert into {{schema}}.contract (service, file, retired, since) values ($1, $2, $3, $4)
			on conflict (service) do update set file = $2, retired = $3, since = $4, pushed_at = now()`), r.Id, string(r.Body.File), retired, since)
		return err
	})
	if anydriver.SQLState(err) == pgerrcode.UndefinedTable {
		err = problem.New(http.StatusServiceUnavailable, problem.CodeUnavailable, "the table contract is missing: run `jetmesh migrate up`")
	}
	pushed.PushedAt = pushed.PushedAt.UTC()
	return handler.Out{Body: pushed}, err
}

// retiredBy returns the earlier writers that a file lacks, without their shapes.
func retiredBy(file shape.File, earlier []shape.Writer) []shape.Writer {
	retired := []shape.Writer{}
	for _, old := range earlier {
		if !slices.ContainsFunc(file.Writers, func(w shape.Writer) bool { return sameRoute(w, old) }) {
			retired = append(retired, shape.Writer{Type: old.Type, Consumer: old.Consumer, Reply: old.Reply})
		}
	}
	return retired[max(len(retired)-maxRetired, 0):]
}

func sameRoute(a, b shape.Writer) bool {
	return a.Type == b.Type && a.Consumer == b.Consumer && a.Reply == b.Reply
}

// RemoveContracts removes the file of a service.
func (h *Handlers) RemoveContracts(ctx context.Context, r handler.In[client.RemoveContractsParams, handler.None]) (handler.Out, error) {
	removed := client.ContractService{Name: r.Id}
	err := pgx.ErrNoRows
	if !bounds.HasControl(r.Id) {
		err = h.DB.QueryRow(ctx, h.Schema.SQL(`delete from {{schema}}.contract where service = $1 returning pushed_at`), r.Id).Scan(&removed.PushedAt)
	}
	if errors.Is(err, pgx.ErrNoRows) {
		err = problem.New(http.StatusNotFound, problem.CodeNotFound, fmt.Sprintf("this outbox has no contracts file of the service %.80q", r.Id))
	}
	removed.PushedAt = removed.PushedAt.UTC()
	return handler.Out{Body: removed}, err
}

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

func (h *Handlers) services(ctx context.Context, db querier) ([]client.ContractService, error) {
	rows, _ := db.Query(ctx, h.Schema.SQL(`select service, pushed_at, file, retired, since from {{schema}}.contract order by service`)) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (s client.ContractService, err error) {
		err = row.Scan(&s.Name, &s.PushedAt, (*[]byte)(&s.File), (*[]byte)(&s.Retired), (*[]byte)(&s.Since))
		s.PushedAt = s.PushedAt.UTC()
		return s, err
	})
}

const selectFirstPublished = `select min(published_at) from (select published_at from {{schema}}.outbox order by seq limit 1000) o`

// GetContractEvidence returns this outbox's input to a check: its pushed files, and when its oldest
// events were published.
func (h *Handlers) GetContractEvidence(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	var e client.ContractEvidence
	var first *time.Time
	var err error
	if e.Services, err = h.services(ctx, h.DB); err != nil {
		return handler.Out{}, err
	}
	if err := h.DB.QueryRow(ctx, h.Schema.SQL(selectFirstPublished)).Scan(&first); err != nil {
		return handler.Out{}, err
	} else if first != nil {
		e.FirstPublishedAt = first.UTC()
	}
	return handler.Out{Body: e}, nil
}
