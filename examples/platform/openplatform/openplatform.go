// Package openplatform keeps the applications of other companies that call this platform, and the packages of calls that they buy.
package openplatform

import (
	"context"
	_ "embed"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/bridge"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

// States of an application and of a package.
const (
	Enabled  = "enabled"
	Disabled = "disabled"
)

// An App is an application that calls the platform.
type App struct {
	ID, Name, PackageID  string
	Whitelist            []string // addresses that it may call from
	RateLimit            int64    // calls a second
	DayQuota, MonthQuota int64
	Remark, Status       string
	Version              int64
}

// A Service keeps applications and packages.
type Service struct{ DB *pgxpool.Pool }

// CreateApp makes an application and returns its id.
func (s *Service) CreateApp(ctx context.Context, a App) (id string, err error) {
	err = s.DB.QueryRow(ctx, `
		insert into openplatform.app (name, package_id, whitelist, rate_limit, day_quota, month_quota, remark) values ($1, $2, $3, $4, $5, $6, $7) returning id`,
		a.Name, a.PackageID, a.Whitelist, a.RateLimit, a.DayQuota, a.MonthQuota, a.Remark).Scan(&id)
	return id, err
}

// App reads an application.
func (s *Service) App(ctx context.Context, id string) (App, error) {
	rows, _ := s.DB.Query(ctx, `
		select id, name, package_id, whitelist, rate_limit, day_quota, month_quota, remark, status, version from openplatform.app where id = $1`, id)
	a, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[App])
	if err != nil {
		err = fmt.Errorf("openplatform: app %s: %w", id, err)
	}
	return a, err
}

// SaveApp stores an application as it was read and changed. If somebody else has saved it meanwhile, the error is [saga.ErrConflict].
func (s *Service) SaveApp(ctx context.Context, a App) error {
	return saga.ConflictIfNoRows(s.DB.Exec(ctx, `
		update openplatform.app set name = $3, package_id = $4, whitelist = $5, rate_limit = $6, day_quota = $7, month_quota = $8, remark = $9, status = $10,
			version = version + 1
		where id = $1 and version = $2`,
		a.ID, a.Version, a.Name, a.PackageID, a.Whitelist, a.RateLimit, a.DayQuota, a.MonthQuota, a.Remark, a.Status))
}

// Commands are the handlers of compensation commands.
func (s *Service) Commands() []command.Handler {
	statuses := []string{Enabled, Disabled}
	return []command.Handler{
		bridge.OnStatus("open-platform", "open-platform.app.update-status", []string{"appId", "applicationId", "id"}, statuses, func(ctx context.Context, c bridge.Status) error {
			a, err := s.App(ctx, c.ID)
			if err != nil || a.Status == c.Status {
				return err
			}
			if err := c.Check(a.Status, a.Version); err != nil {
				return fmt.Errorf("openplatform: app %s: %w", c.ID, err)
			}
			a.Status = c.Status
			return s.SaveApp(ctx, a)
		}),
		bridge.OnStatus("open-platform", "open-platform.package.update-status", []string{"packageId", "planId", "id"}, statuses, func(ctx context.Context, c bridge.Status) error {
			p, err := s.Package(ctx, c.ID)
			if err != nil || p.Status == c.Status {
				return err
			}
			if err := c.Check(p.Status, p.Version); err != nil {
				return fmt.Errorf("openplatform: package %s: %w", c.ID, err)
			}
			p.Status = c.Status
			return s.SavePackage(ctx, p)
		}),
	}
}
