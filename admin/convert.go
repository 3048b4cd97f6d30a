package admin

import (
	"context"
	"reflect"

	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/trace"
	"jetmesh/admin/internal/webhooks"
)

// old asks an operation in the types of package api. Its answer has one of some forms: the first one, or the second if something was created or accepted.
func old[P, B, Answer any](ctx context.Context, request any, do func(context.Context, handler.In[P, B]) (handler.Out, error), forms ...Answer) (answer Answer, err error) {
	r := handler.In[P, B]{Body: new(B)}
	if err := render.Convert(request, &r); err != nil {
		return answer, err
	}
	done, err := do(ctx, r)
	if err != nil {
		return answer, err
	}
	form := forms[0]
	if done.Status > 200 && len(forms) > 1 {
		form = forms[1]
	}
	to := reflect.New(reflect.TypeOf(form))
	var from any = done.Body
	if _, wrapped := to.Elem().Type().FieldByName("Headers"); wrapped {
		from = map[string]any{"Body": done.Body, "Headers": map[string]string{"ETag": done.ETag, "Location": done.Location}}
	}
	if err := render.Convert(from, to.Interface()); err != nil {
		return answer, err
	}
	return to.Elem().Interface().(Answer), nil
}

// These handlers serve calls without HTTP. They have no snapshots and no console settings.

func (s *Service) ops() *ops.OpsHandlers    { return &ops.OpsHandlers{Deps: s.deps()} }
func (s *Service) bulk() *bulk.BulkHandlers { return &bulk.BulkHandlers{Deps: s.deps()} }
func (s *Service) webhooks() *webhooks.WebhookHandlers {
	return &webhooks.WebhookHandlers{Deps: s.deps()}
}
func (s *Service) trace() *trace.TraceHandlers { return &trace.TraceHandlers{Deps: s.deps()} }
