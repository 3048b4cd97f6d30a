package openplatform

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
)

// A Package is a number of calls that can be bought.
type Package struct {
	ID, Code, Name string
	Quota          int64
	UnitPrice      int64 // in cents
	Currency       string
	ValidDays      int64
	Sort           int64
	Remark, Status string
	Version        int64
	Tiers          []Tier `db:"-"`
}

// A Tier is another price from a number of calls on.
type Tier struct{ Calls, UnitPrice int64 }

// CreatePackage makes a package and returns its id.
func (s *Service) CreatePackage(ctx context.Context, p Package) (id string, err error) {
	err = pgx.BeginFunc(ctx, s.DB, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, `
			insert into openplatform.package (code, name, quota, unit_price, currency, valid_days, sort, remark) values ($1, $2, $3, $4, $5, $6, $7, $8)
			returning id`, p.Code, p.Name, p.Quota, p.UnitPrice, p.Currency, p.ValidDays, p.Sort, p.Remark).Scan(&id)
		if err != nil {
			return err
		}
		return saveTiers(ctx, tx, id, p.Tiers)
	})
	return id, err
}

// Package reads a package with its tiers.
func (s *Service) Package(ctx context.Context, id string) (p Package, err error) {
	// One snapshot: the tiers belong to the version.
	err = pgx.BeginTxFunc(ctx, s.DB, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, `
			select id, code, name, quota, unit_price, currency, valid_days, sort, remark, status, version from openplatform.package where id = $1`, id)
		if p, err = pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Package]); err != nil {
			return fmt.Errorf("openplatform: package %s: %w", id, err)
		}
		rows, _ = tx.Query(ctx, `select calls, unit_price from openplatform.tier where package_id = $1 order by calls`, id)
		p.Tiers, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Tier])
		return err
	})
	return p, err
}

// SavePackage stores a package and its tiers as they were read and changed. If somebody else has saved it meanwhile, the error is
// [saga.ErrConflict].
func (s *Service) SavePackage(ctx context.Context, p Package) error {
	return pgx.BeginFunc(ctx, s.DB, func(tx pgx.Tx) error {
		err := saga.ConflictIfNoRows(tx.Exec(ctx, `
			update openplatform.package set code = $3, name = $4, quota = $5, unit_price = $6, currency = $7, valid_days = $8, sort = $9, remark = $10, status = $11,
				version = version + 1
			where id = $1 and version = $2`,
			p.ID, p.Version, p.Code, p.Name, p.Quota, p.UnitPrice, p.Currency, p.ValidDays, p.Sort, p.Remark, p.Status))
		if err != nil {
			return err
		}
		return saveTiers(ctx, tx, p.ID, p.Tiers)
	})
}

func saveTiers(ctx context.Context, tx pgx.Tx, id string, tiers []Tier) error {
	if _, err := tx.Exec(ctx, `delete from openplatform.tier where package_id = $1`, id); err != nil {
		return err
	}
	_, err := tx.CopyFrom(ctx, pgx.Identifier{"openplatform", "tier"}, []string{"package_id", "calls", "unit_price"},
		pgx.CopyFromSlice(len(tiers), func(i int) ([]any, error) { return []any{id, tiers[i].Calls, tiers[i].UnitPrice}, nil }))
	return err
}
