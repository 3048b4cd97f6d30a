package ops

import (
	"context"
	"strconv"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/notify"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/text/clip"
)

// ListNotificationRules returns all notification rules, oldest first.
func (s *Handlers) ListNotificationRules(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	rules, err := s.Notifier.Rules.List(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	answer := client.NotificationRuleList{Items: make([]client.NotificationRule, len(rules))}
	for i := range rules {
		answer.Items[i] = ruleOf(&rules[i])
	}
	return handler.Out{Body: answer}, nil
}

// CreateNotificationRule stores a new rule, and copies it to the backup.
func (s *Handlers) CreateNotificationRule(ctx context.Context, r handler.In[client.CreateNotificationRuleParams, client.NotificationRuleInput]) (handler.Out, error) {
	rule := ruleFrom(r.Body)
	if err := s.admitSecrets(ctx, &rule); err != nil {
		return handler.Out{}, withRuleFieldNames(err)
	}
	made, err := s.Notifier.Rules.Create(ctx, rule, access.ActorOf(ctx).Name)
	if err != nil {
		return handler.Out{}, withRuleFieldNames(err)
	}
	s.Backup.Save(ctx, backup.Rule, made.ID)
	return handler.Out{Status: 201, ETag: revisionETag(made.Revision), Body: s.ruleWithWarnings(ctx, &made)}, nil
}

// admitSecrets refuses a rule's new secrets if there is no backup key. A new rule has no id.
func (s *Handlers) admitSecrets(ctx context.Context, rule *notify.Rule) (err error) {
	if !s.Backup.LacksKey() {
		return nil
	}
	var old notify.Rule
	if rule.ID != "" {
		if old, err = s.Notifier.Rules.Get(ctx, rule.ID); err != nil {
			return err
		}
	}
	var given, known []string
	for _, to := range rule.Receivers {
		given = append(given, to.Secret)
		if to.Kind == notify.KindWebhook {
			given = append(given, to.Target)
		}
	}
	for _, to := range old.Receivers {
		known = append(known, to.Target, to.Secret, to.Shown().Target, to.Shown().Secret)
	}
	return handler.Secrets{"receivers": given}.RefuseNew(handler.Secrets{"receivers": known})
}

// GetNotificationRule returns one rule, with its secrets masked.
func (s *Handlers) GetNotificationRule(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	rule, err := s.Notifier.Rules.Get(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{ETag: revisionETag(rule.Revision), Body: ruleOf(&rule)}, nil
}

// matchRuleRevision checks If-Match against a rule, and returns the rule's revision. It returns 0 if there is no
// If-Match.
func (s *Handlers) matchRuleRevision(ctx context.Context, id, ifMatch string) (uint64, error) {
	if ifMatch == "" {
		return 0, nil
	}
	rule, err := s.Notifier.Rules.Get(ctx, id)
	if err != nil {
		return 0, err
	}
	return rule.Revision, handler.CheckMatch(ifMatch, strconv.FormatUint(rule.Revision, 10))
}

// UpdateNotificationRule replaces a rule if its ETag matches If-Match.
func (s *Handlers) UpdateNotificationRule(ctx context.Context, r handler.In[client.UpdateNotificationRuleParams, client.NotificationRuleInput]) (handler.Out, error) {
	revision, err := s.matchRuleRevision(ctx, r.Id, r.Params.IfMatch)
	if err != nil {
		return handler.Out{}, err
	}
	rule := ruleFrom(r.Body)
	rule.ID, rule.Revision = r.Id, revision
	if err := s.admitSecrets(ctx, &rule); err != nil {
		return handler.Out{}, withRuleFieldNames(err)
	}
	if rule, err = s.Notifier.Rules.Update(ctx, rule, access.ActorOf(ctx).Name); err != nil {
		return handler.Out{}, withRuleFieldNames(err)
	}
	s.Backup.Save(ctx, backup.Rule, rule.ID)
	return handler.Out{ETag: revisionETag(rule.Revision), Body: s.ruleWithWarnings(ctx, &rule)}, nil
}

// DeleteNotificationRule deletes a rule if its ETag matches If-Match.
func (s *Handlers) DeleteNotificationRule(ctx context.Context, r handler.In[client.DeleteNotificationRuleParams, handler.None]) (handler.Out, error) {
	revision, err := s.matchRuleRevision(ctx, r.Id, r.Params.IfMatch)
	if err != nil {
		return handler.Out{}, err
	}
	rule, err := s.Notifier.Rules.Remove(ctx, r.Id, revision)
	if err != nil {
		return handler.Out{}, err
	}
	s.Backup.Save(ctx, backup.Rule, rule.ID)
	return handler.Out{Body: ruleOf(&rule)}, nil
}

// TestNotificationRule sends a test notification to each of a rule's receivers, even if the rule is disabled.
func (s *Handlers) TestNotificationRule(ctx context.Context, r handler.In[client.TestNotificationRuleParams, client.Action]) (handler.Out, error) {
	rule, err := s.Notifier.Rules.Get(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	results := s.Notifier.Test(ctx, rule)
	var answer client.NotificationTest
	answer.Items = make([]struct {
		Error  string `json:"error,omitempty,omitzero"`
		Kind   string `json:"kind"`
		Sent   bool   `json:"sent"`
		Target string `json:"target"`
	}, len(results))
	for i, result := range results {
		to := &answer.Items[i]
		to.Kind = result.Receiver.Kind
		to.Target = result.Receiver.Target
		to.Sent = result.Err == nil
		if result.Err != nil {
			to.Error = clip.Text(result.Err.Error(), 500)
		}
	}
	return handler.Out{Body: answer}, nil
}

// withRuleFieldNames translates the field names in a validation error to the API's names.
func withRuleFieldNames(err error) error {
	p := problem.InvalidFields(err)
	if p == nil {
		return err
	}
	for i := range p.Errors {
		if p.Errors[i].Field == "dedupeWindow" {
			p.Errors[i].Field = "dedupeWindowSeconds"
		}
	}
	return p
}

func ruleFrom(b *client.NotificationRuleInput) notify.Rule {
	r := notify.Rule{Name: b.Name, Enabled: b.Enabled, Source: b.Source, Consumer: b.Consumer, Type: b.Type, DedupeWindow: time.Duration(b.DedupeWindowSeconds) * time.Second}
	for _, to := range b.Receivers {
		r.Receivers = append(r.Receivers, notify.Receiver{Kind: string(to.Kind), Target: to.Target, Format: string(to.Format), Secret: to.Secret})
	}
	return r
}

// ruleWithWarnings builds the response to a created or updated rule.
func (s *Handlers) ruleWithWarnings(ctx context.Context, r *notify.Rule) client.NotificationRule {
	answer := ruleOf(r)
	answer.Warnings = s.Notifier.Warnings(ctx, *r)
	return answer
}

func ruleOf(r *notify.Rule) client.NotificationRule {
	to := client.NotificationRule{
		Id: r.ID, Name: r.Name, Enabled: r.Enabled, Source: r.Source, Consumer: r.Consumer, Type: r.Type, Receivers: []client.NotificationReceiver{},
		DedupeWindowSeconds: int(r.DedupeWindow / time.Second), CreatedAt: r.CreatedAt, UpdatedAt: r.UpdatedAt, UpdatedBy: r.UpdatedBy,
	}
	for _, receiver := range r.Receivers {
		shown := receiver.Shown()
		to.Receivers = append(to.Receivers, client.NotificationReceiver{Kind: client.NotificationReceiverKind(shown.Kind), Target: shown.Target, Format: client.NotificationReceiverFormat(shown.Format), Secret: shown.Secret})
	}
	return to
}
