// Package cms keeps contents, such as banners, each of which is shown for some time.
package cms

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/bridge"
	"jetmesh/mesh"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

// States of a content that was a draft.
const (
	Published   = "published"
	Unpublished = "unpublished"
)

// ErrWindow: the content would expire before it is visible.
var ErrWindow = errors.New("cms: the content would expire before it is visible")

// A Content is shown while it is published and between the two times; nil means no limit.
type Content struct {
	ID, Title, Body, Status string
	VisibleAt, ExpiredAt    *time.Time
	Version                 int64
}

// A Service keeps the contents.
type Service struct{ DB *pgxpool.Pool }

// Write keeps a draft and returns its id.
func (s *Service) Write(ctx context.Context, title, body string) (id string, err error) {
	err = s.DB.QueryRow(ctx, `insert into cms.content (title, body) values ($1, $2) returning id`, title, body).Scan(&id)
	return id, err
}

// Get reads a content.
func (s *Service) Get(ctx context.Context, id string) (Content, error) {
	rows, _ := s.DB.Query(ctx, `select id, title, body, status, visible_at, expired_at, version from cms.content where id = $1`, id)
	c, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Content])
	if err != nil {
		err = fmt.Errorf("cms: content %s: %w", id, err)
	}
	return c, err
}

// Save stores a content as it was read and changed. If somebody else has saved it meanwhile, the error is [saga.ErrConflict].
func (s *Service) Save(ctx context.Context, c Content) error {
	if c.VisibleAt != nil && c.ExpiredAt != nil && !c.VisibleAt.Before(*c.ExpiredAt) {
		return ErrWindow
	}
	return saga.ConflictIfNoRows(s.DB.Exec(ctx, `
		update cms.content set title = $3, body = $4, status = $5, visible_at = $6, expired_at = $7, version = version + 1
		where id = $1 and version = $2`, c.ID, c.Version, c.Title, c.Body, c.Status, c.VisibleAt, c.ExpiredAt))
}

// Commands are the handlers of compensation commands.
func (s *Service) Commands() []command.Handler {
	return []command.Handler{
		bridge.OnStatus("cms", "cms.content.update-status", []string{"contentId"}, []string{Published, Unpublished}, s.setStatus),
	}
}

// setStatus leaves the times as they are that the command does not name.
func (s *Service) setStatus(ctx context.Context, c bridge.Status) error {
	now, err := s.Get(ctx, c.ID)
	if err != nil {
		return err
	}
	next := now
	next.Status = c.Status
	if at, given := c.Time("visibleAt", "currentVisibleAt"); given {
		next.VisibleAt = at
	}
	if at, given := c.Time("expiredAt", "currentExpiredAt"); given {
		next.ExpiredAt = at
	}
	if err := c.Err(); err != nil {
		return err
	}
	if next.Status == now.Status && same(next.VisibleAt, now.VisibleAt) && same(next.ExpiredAt, now.ExpiredAt) {
		return nil
	}
	if err := c.Check(now.Status, now.Version); err != nil {
		return fmt.Errorf("cms: content %s: %w", c.ID, err)
	}
	if err := s.Save(ctx, next); !errors.Is(err, ErrWindow) {
		return err
	}
	return mesh.Permanent(ErrWindow)
}

func same(a, b *time.Time) bool { return a == b || a != nil && b != nil && a.Equal(*b) }
