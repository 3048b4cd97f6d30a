// Package shortlink leads from short addresses to long ones.
package shortlink

import (
	"context"
	_ "embed"
	"fmt"
	"time"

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

// States of a link.
const (
	Enabled  = "enabled"
	Disabled = "disabled"
)

// A Link is what an editor sees of it: all but the access password.
type Link struct {
	ID, Code, TargetURL string
	UTM                 map[string]string // says where visitors come from
	ExpiresAt           *time.Time
	Status              string
	Version             int64
}

// A Form is a link as an editor saves it.
type Form struct {
	Link
	AccessPasswordAction string // "keep", "set" or "remove"
	AccessPassword       string // to be set: a hash
}

// A Service keeps the links.
type Service struct{ DB *pgxpool.Pool }

// Create makes a link and returns its id.
func (s *Service) Create(ctx context.Context, f Form) (id string, err error) {
	err = s.DB.QueryRow(ctx, `insert into shortlink.link (code, target_url, utm, expires_at, access_password) values ($1, $2, $3, $4, $5) returning id`,
		f.Code, f.TargetURL, f.UTM, f.ExpiresAt, f.AccessPassword).Scan(&id)
	return id, err
}

// Get reads a link.
func (s *Service) Get(ctx context.Context, id string) (Link, error) {
	rows, _ := s.DB.Query(ctx, `select id, code, target_url, utm, expires_at, status, version from shortlink.link where id = $1`, id)
	l, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Link])
	if err != nil {
		err = fmt.Errorf("shortlink: link %s: %w", id, err)
	}
	return l, err
}

// Save stores a link as it was read and changed. If somebody else has saved it meanwhile, the error is [saga.ErrConflict].
func (s *Service) Save(ctx context.Context, f Form) error {
	return saga.ConflictIfNoRows(s.DB.Exec(ctx, `
		update shortlink.link set code = $3, target_url = $4, utm = $5, expires_at = $6, status = $7, version = version + 1,
			access_password = case $8 when 'keep' then access_password when 'set' then $9 else '' end
		where id = $1 and version = $2`,
		f.ID, f.Version, f.Code, f.TargetURL, f.UTM, f.ExpiresAt, f.Status, f.AccessPasswordAction, f.AccessPassword))
}

// Commands are the handlers of compensation commands.
func (s *Service) Commands() []command.Handler {
	ids, statuses := []string{"shortLinkId", "linkId", "id"}, []string{Enabled, Disabled}
	return []command.Handler{
		bridge.OnStatus("short-link", "short-link.link.update-status", ids, statuses, func(ctx context.Context, c bridge.Status) error {
			l, err := s.Get(ctx, c.ID)
			if err != nil || l.Status == c.Status {
				return err
			}
			if err := c.Check(l.Status, l.Version); err != nil {
				return fmt.Errorf("shortlink: link %s: %w", c.ID, err)
			}
			l.Status = c.Status
			return s.Save(ctx, Form{Link: l, AccessPasswordAction: "keep"})
		}),
	}
}
