// Package livecode keeps QR codes whose target changes after they were printed.
package livecode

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

// States of a code.
const (
	Enabled  = "enabled"
	Disabled = "disabled"
)

// A Rule sends some visitors to another target.
type Rule struct {
	Device    string `json:"device"`
	TargetURL string `json:"targetUrl"`
}

// A Style is how the QR code looks.
type Style struct {
	Color string `json:"color"`
	Logo  string `json:"logo"`
}

// A Code is what an editor sees of it: all but the access password.
type Code struct {
	ID, Code, TargetURL   string
	Rules                 []Rule
	QRStyle               Style
	ValidFrom, ValidUntil *time.Time
	Status                string
	Version               int64
}

// A Form is a code as an editor saves it.
type Form struct {
	Code
	AccessPasswordAction string // "keep", "set" or "remove"
	AccessPassword       string // to be set: a hash
}

// A Service keeps the codes.
type Service struct{ DB *pgxpool.Pool }

// Create makes a code and returns its id.
func (s *Service) Create(ctx context.Context, f Form) (id string, err error) {
	err = s.DB.QueryRow(ctx, `
		insert into livecode.code (code, target_url, rules, qr_style, valid_from, valid_until, access_password) values ($1, $2, $3, $4, $5, $6, $7) returning id`,
		f.Code.Code, f.TargetURL, f.Rules, f.QRStyle, f.ValidFrom, f.ValidUntil, f.AccessPassword).Scan(&id)
	return id, err
}

// Get reads a code.
func (s *Service) Get(ctx context.Context, id string) (Code, error) {
	rows, _ := s.DB.Query(ctx, `select id, code, target_url, rules, qr_style, valid_from, valid_until, status, version from livecode.code where id = $1`, id)
	c, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Code])
	if err != nil {
		err = fmt.Errorf("livecode: code %s: %w", id, err)
	}
	return c, err
}

// Save stores a code as it was read and changed. If somebody else has saved it meanwhile, the error is [saga.ErrConflict].
func (s *Service) Save(ctx context.Context, f Form) error {
	return saga.ConflictIfNoRows(s.DB.Exec(ctx, `
		update livecode.code set code = $3, target_url = $4, rules = $5, qr_style = $6, valid_from = $7, valid_until = $8, status = $9, version = version + 1,
			access_password = case $10 when 'keep' then access_password when 'set' then $11 else '' end
		where id = $1 and version = $2`,
		f.ID, f.Version, f.Code.Code, f.TargetURL, f.Rules, f.QRStyle, f.ValidFrom, f.ValidUntil, f.Status, f.AccessPasswordAction, f.AccessPassword))
}

// Commands are the handlers of compensation commands.
func (s *Service) Commands() []command.Handler {
	ids, statuses := []string{"liveCodeId", "codeId", "id"}, []string{Enabled, Disabled}
	return []command.Handler{
		bridge.OnStatus("live-code", "live-code.live-code.update-status", ids, statuses, func(ctx context.Context, c bridge.Status) error {
			code, err := s.Get(ctx, c.ID)
			if err != nil || code.Status == c.Status {
				return err
			}
			if err := c.Check(code.Status, code.Version); err != nil {
				return fmt.Errorf("livecode: code %s: %w", c.ID, err)
			}
			code.Status = c.Status
			return s.Save(ctx, Form{Code: code, AccessPasswordAction: "keep"})
		}),
	}
}
