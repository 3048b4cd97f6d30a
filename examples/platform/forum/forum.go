// Package forum lets users report what breaks the rules, and operators decide about it.
package forum

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"time"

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

// States of a report.
const (
	Pending  = "pending"
	Accepted = "accepted"
	Rejected = "rejected"
)

// ReportStatusChanged is the event.
type ReportStatusChanged struct {
	ReportID       string    `json:"reportId"`
	Reporter       string    `json:"reporter"`
	TargetType     string    `json:"targetType"`
	TargetID       string    `json:"targetId"`
	PreviousStatus string    `json:"previousStatus"`
	CurrentStatus  string    `json:"currentStatus"`
	OperatorUserID string    `json:"operatorUserId"`
	Version        int64     `json:"version"` // of the report, after the change
	OccurredAt     time.Time `json:"occurredAt"`
}

// A Service is the forum. Set its fields before it is used.
type Service struct {
	DB *pgxpool.Pool
	// Tell is called in the transaction that changes a report, usually [WriteEvent]. Without it the forum needs no mesh.
	Tell     func(ctx context.Context, tx pgx.Tx, e ReportStatusChanged) error
	OnReport bridge.Listeners[ReportStatusChanged]
}

// Subscriptions is the bridge to the listeners.
func (s *Service) Subscriptions() []mesh.Subscription {
	route := mesh.Route[ReportStatusChanged]{Consumer: "forum-report-status", Type: "forum.report.status-changed"}
	return []mesh.Subscription{outbox.Handle(outbox.New(s.DB), route, s.OnReport.Tell)}
}

// Commands are the handlers of compensation commands.
func (s *Service) Commands() []command.Handler {
	statuses := []string{Pending, Accepted, Rejected}
	return []command.Handler{
		bridge.OnStatus("forum", "forum.report.update-status", []string{"reportId"}, statuses, func(ctx context.Context, c bridge.Status) error {
			d := Decision{ReportID: c.ID, Status: c.Status, OperatorID: c.Text("operatorId", "operatorUserId"),
				Reason: c.Text("reason"), Content: c.Text("content"), ExtraJSON: c.Text("extraJson"), Guard: c.Guard}
			if err := c.Err(); err != nil {
				return err
			}
			return s.Decide(ctx, d)
		}),
	}
}

// Report tells the operators of something and returns the report's id.
func (s *Service) Report(ctx context.Context, reporter, targetType, targetID string) (id string, err error) {
	err = s.DB.QueryRow(ctx, `insert into forum.report (reporter, target_type, target_id) values ($1, $2, $3) returning id`, reporter, targetType, targetID).Scan(&id)
	return id, err
}

// A Decision is an operator's, about a report.
type Decision struct {
	ReportID, Status, OperatorID string
	Reason, Content, ExtraJSON   string // optional: why, what the reporter is told, and what other programs want to know
	bridge.Guard
}

// Decide changes a report's status. If it has that status already, nothing happens.
func (s *Service) Decide(ctx context.Context, d Decision) error {
	return outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		e := ReportStatusChanged{ReportID: d.ReportID, CurrentStatus: d.Status, OperatorUserID: d.OperatorID}
		err := tx.QueryRow(ctx, `select reporter, target_type, target_id, status, version from forum.report where id = $1 for update`, d.ReportID).Scan(
			&e.Reporter, &e.TargetType, &e.TargetID, &e.PreviousStatus, &e.Version)
		if err != nil {
			return fmt.Errorf("forum: report %s: %w", d.ReportID, err)
		}
		if e.PreviousStatus == d.Status {
			return nil
		}
		if err := d.Check(e.PreviousStatus, e.Version); err != nil {
			return fmt.Errorf("forum: report %s: %w", d.ReportID, err)
		}
		err = tx.QueryRow(ctx, `
			update forum.report set status = $2, operator_id = $3, reason = $4, content = $5, extra_json = $6, version = version + 1, updated_at = now()
			where id = $1 returning version, updated_at`, d.ReportID, d.Status, d.OperatorID, d.Reason, d.Content, d.ExtraJSON).Scan(&e.Version, &e.OccurredAt)
		if err != nil || s.Tell == nil {
			return err
		}
		return s.Tell(ctx, tx, e)
	})
}

// WriteEvent tells the mesh of a decision.
func WriteEvent(ctx context.Context, tx pgx.Tx, e ReportStatusChanged) error {
	payload, err := json.Marshal(e)
	if err != nil {
		return err
	}
	_, err = outbox.New(nil).Write(ctx, tx, mesh.Event{
		Consumer: "forum-report-status", Type: "forum.report.status-changed", AggregateType: "forum-report", AggregateID: e.ReportID,
		IdempotencyKey: mesh.Keyf("forum-report:status:%s:%s:%s:%s:v%d", e.ReportID, e.PreviousStatus, e.CurrentStatus, e.OperatorUserID, e.Version),
		Headers:        map[string]string{"module": "forum", "sourceType": "forum.report.status", "sourceId": e.ReportID, "occurredAt": e.OccurredAt.Format(time.RFC3339Nano)},
		Payload:        payload,
	})
	return err
}
