package blog

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/platform/bridge"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// ArticleTopic is published with each change of an article's status.
var ArticleTopic = mesh.Topic[ArticleStatusChanged]{Type: "blog.article.status-changed", AggregateType: "blog-article"}

// ArticleStatusChanged is the event.
type ArticleStatusChanged struct {
	ArticleID           string     `json:"articleId"`
	Slug                string     `json:"slug"`
	Title               string     `json:"title"`
	AuthorID            string     `json:"authorId"`
	AuthorName          string     `json:"authorName"`
	PreviousStatus      string     `json:"previousStatus"`
	CurrentStatus       string     `json:"currentStatus"`
	PreviousPublishedAt *time.Time `json:"previousPublishedAt"`
	CurrentPublishedAt  *time.Time `json:"currentPublishedAt"`
	Version             int64      `json:"version"` // of the article, after the change
	OccurredAt          time.Time  `json:"occurredAt"`
}

// Write keeps a draft and returns its id.
func (s *Service) Write(ctx context.Context, slug, title, authorID, authorName string) (id string, err error) {
	err = s.DB.QueryRow(ctx, `insert into blog.article (slug, title, author_id, author_name) values ($1, $2, $3, $4) returning id`,
		slug, title, authorID, authorName).Scan(&id)
	return id, err
}

// A StatusChange publishes an article, takes it back, or gives it another time of publication.
type StatusChange struct {
	ArticleID, Status string
	PublishedAt       *time.Time // of a published article; nil: as it is, else now
	bridge.Guard
}

// SetStatus changes an article and writes the event. If nothing would change, nothing happens.
func (s *Service) SetStatus(ctx context.Context, c StatusChange) error {
	return outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		e := ArticleStatusChanged{ArticleID: c.ArticleID, CurrentStatus: c.Status}
		var unchanged bool
		err := tx.QueryRow(ctx, `
			select slug, title, author_id, author_name, status, published_at, version,
				status = $2 and ($2 <> 'published' or published_at = coalesce($3, published_at))
			from blog.article where id = $1 for update`, c.ArticleID, c.Status, c.PublishedAt).Scan(
			&e.Slug, &e.Title, &e.AuthorID, &e.AuthorName, &e.PreviousStatus, &e.PreviousPublishedAt, &e.Version, &unchanged)
		if err != nil {
			return fmt.Errorf("blog: article %s: %w", c.ArticleID, err)
		}
		if unchanged {
			return nil
		}
		if err := c.Check(e.PreviousStatus, e.Version); err != nil {
			return fmt.Errorf("blog: article %s: %w", c.ArticleID, err)
		}
		err = tx.QueryRow(ctx, `
			update blog.article set status = $2, published_at = case when $2 = 'published' then coalesce($3, now()) end, version = version + 1, updated_at = now()
			where id = $1 returning published_at, version, updated_at`, c.ArticleID, c.Status, c.PublishedAt).Scan(&e.CurrentPublishedAt, &e.Version, &e.OccurredAt)
		if err != nil {
			return err
		}
		return tell(ctx, tx, e)
	})
}

func tell(ctx context.Context, tx pgx.Tx, e ArticleStatusChanged) error {
	event := ArticleTopic.New(e.ArticleID, e)
	event.IdempotencyKey = mesh.Keyf("blog-article:status:%s:%s:%s:%s:%s:v%d", e.ArticleID, e.PreviousStatus, e.CurrentStatus,
		millis(e.PreviousPublishedAt), millis(e.CurrentPublishedAt), e.Version)
	event.Headers = map[string]string{"module": "blog", "sourceType": "blog.article.status", "sourceId": e.ArticleID, "occurredAt": e.OccurredAt.Format(time.RFC3339Nano)}
	_, err := box.Publish(ctx, tx, event)
	return err
}

// millis is a time as it stands in a key, which has no room for a '+'.
func millis(at *time.Time) string {
	if at == nil {
		return "none"
	}
	return strconv.FormatInt(at.UnixMilli(), 10)
}

// box needs no database, since it writes only in its callers' transactions.
var box = outbox.New(nil)
