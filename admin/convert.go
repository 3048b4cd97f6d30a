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

// callDeprecated calls a handler with a request of package api, and converts the result. forms are the possible
// response types: the first for status 200, the second, if any, for 201 and 202.
func callDeprecated[P, B, Answer any](ctx context.Context, request any, do func(context.Context, handler.In[P, B]) (handler.Out, error), forms ...Answer) (answer Answer, err error) {
	r := handler.In[P, B]{Body: new(B)}
	if err := render.ViaJSON(request, &r); err != nil {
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
	if err := render.ViaJSON(from, to.Interface()); err != nil {
		return answer, err
	}
	return to.Elem().Interface().(Answer), nil
}

// These handlers serve calls without HTTP. They have no snapshots and no console settings.

func (s *Service) ops() *ops.Handlers   { return &ops.Handlers{Deps: s.deps()} }
func (s *Service) bulk() *bulk.Handlers { return &bulk.Handlers{Deps: s.deps()} }
func (s *Service) webhooks() *webhooks.Handlers {
	return &webhooks.Handlers{Deps: s.deps()}
}
func (s *Service) trace() *trace.Handlers { return &trace.Handlers{Deps: s.deps()} }
