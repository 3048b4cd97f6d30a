// Package blog publishes articles, and lets readers comment on them.
package blog

import (
	"context"
	_ "embed"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/bridge"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

// States of an article. Comments are published or hidden.
const (
	Draft       = "draft"
	Published   = "published"
	Unpublished = "unpublished"
	Hidden      = "hidden"
)

// A Service is the blog. Set its fields before it is used.
type Service struct {
	DB        *pgxpool.Pool
	OnArticle bridge.Listeners[ArticleStatusChanged]
}

// Subscriptions is the bridge to the listeners.
func (s *Service) Subscriptions() []mesh.Subscription {
	return []mesh.Subscription{outbox.Handle(outbox.New(s.DB), ArticleTopic.Subscriber("blog-article-status", mesh.FromOldest), s.OnArticle.Tell)}
}

// Commands are the handlers of compensation commands.
func (s *Service) Commands() []command.Handler {
	return []command.Handler{
		bridge.OnStatus("blog", "blog.article.update-status", []string{"articleId"}, []string{Published, Unpublished}, func(ctx context.Context, c bridge.Status) error {
			at, _ := c.Time("publishedAt", "currentPublishedAt")
			if err := c.Err(); err != nil {
				return err
			}
			return s.SetStatus(ctx, StatusChange{ArticleID: c.ID, Status: c.Status, PublishedAt: at, Guard: c.Guard})
		}),
		bridge.OnStatus("blog", "blog.comment.update-status", []string{"commentId", "id"}, []string{Published, Hidden}, func(ctx context.Context, c bridge.Status) error {
			return s.SetCommentStatus(ctx, c.ID, c.Status, c.Guard)
		}),
	}
}

// Comment adds a comment, which everybody sees at once.
func (s *Service) Comment(ctx context.Context, article, author, body string) (id string, err error) {
	err = s.DB.QueryRow(ctx, `insert into blog.comment (article_id, author_id, body) values ($1, $2, $3) returning id`, article, author, body).Scan(&id)
	return id, err
}

// SetCommentStatus hides a comment or shows it again.
func (s *Service) SetCommentStatus(ctx context.Context, id, status string, g bridge.Guard) error {
	return pgx.BeginFunc(ctx, s.DB, func(tx pgx.Tx) error {
		var current string
		var version int64
		err := tx.QueryRow(ctx, `select status, version from blog.comment where id = $1 for update`, id).Scan(&current, &version)
		if err != nil {
			return fmt.Errorf("blog: comment %s: %w", id, err)
		}
		if current == status {
			return nil
		}
		if err := g.Check(current, version); err != nil {
			return fmt.Errorf("blog: comment %s: %w", id, err)
		}
		_, err = tx.Exec(ctx, `update blog.comment set status = $2, version = version + 1 where id = $1`, id, status)
		return err
	})
}
