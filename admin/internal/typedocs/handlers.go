package typedocs

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/meshmap"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/webhooks/catalog"
	"jetmesh/mesh"
)

// Handlers has the operations that describe event types.
type Handlers struct {
	*handler.Deps
	Map *meshmap.Handlers
}

// GetTypeFields returns the fields of an event type, with the readers of each.
func (s *Handlers) GetTypeFields(ctx context.Context, r handler.In[client.GetTypeFieldsParams, handler.None]) (handler.Out, error) {
	types, err := readUsages(ctx, s.Deps)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: types.of(r.Params.EventType).fields(r.Params.EventType)}, nil
}

// ExportContracts returns the mesh, or one service, as an AsyncAPI document.
func (s *Handlers) ExportContracts(ctx context.Context, r handler.In[handler.None, client.ContractExportRequest]) (handler.Out, error) {
	out, err := s.Map.GetMap(ctx, handler.In[client.GetMapParams, handler.None]{})
	if err != nil {
		return handler.Out{}, err
	}
	m, service := out.Body.(client.MeshMap), r.Body.Service
	m.Types = slices.Clone(m.Types) // other requests may share the map
	m.Services = slices.Clone(m.Services)
	types, err := readUsages(ctx, s.Deps)
	if err != nil {
		return handler.Out{}, err
	}
	// The field is raw JSON, because shapes nest deeper than a validated field may.
	var files []json.RawMessage
	if len(r.Body.Files) > 0 && json.Unmarshal(r.Body.Files, &files) != nil {
		return handler.Out{}, &mesh.FieldError{Field: "files", Reason: "must be an array of contracts files"}
	}
	for i, data := range files {
		file, err := shape.ParseFile(data)
		if err != nil {
			return handler.Out{}, &mesh.FieldError{Field: fmt.Sprintf("files[%d]", i), Reason: "cannot be read: " + err.Error()}
		}
		isAsked := service != "" && file.Service == service
		addWriters(&m, types, file, isAsked)
		if isAsked {
			addReaders(&m, types, file)
		}
	}
	if service != "" && m.Complete && !hasService(m, types, service) {
		return handler.Out{}, problem.New(http.StatusNotFound, problem.CodeNotFound, fmt.Sprintf("the map has no service named %q: see `jetmesh map`", service))
	}
	listed, err := catalog.New(s.Mesh).List(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: asyncAPI(s.Mesh.Names, m, types, listed, service)}, nil
}

// hasService reports whether the map or a stored reader names the service. The map is some seconds old, so it may
// lack a service that has just started.
func hasService(m client.MeshMap, types usages, service string) bool {
	for _, t := range withReaders(m.Types, types) {
		if slices.ContainsFunc(t.Handlers, func(h client.MapHandler) bool { return h.Service == service }) {
			return true
		}
	}
	return slices.ContainsFunc(m.Services, func(s client.MapService) bool { return s.Name == service })
}

// addWriters adds the writers of a contracts file to the usages, and to the map where it has no writer of their type.
// If the export is of the file's service, it adds them all, because the map names a writer after its outbox.
func addWriters(m *client.MeshMap, types usages, file shape.File, isAsked bool) {
	if file.Service != "" {
		m.Services = append(m.Services, client.MapService{Name: file.Service})
	}
	for _, w := range file.Writers {
		if w.Reply {
			continue
		}
		if u := types[w.Type]; w.Unknown == "" && !w.Shape.IsZero() {
			u.written = append(u.written, w.Shape)
			types[w.Type] = u
		}
		t := typeOn(m, w.Type)
		if isAsked || len(t.Writers) == 0 && file.Service != "" {
			t.Writers = append(slices.Clip(t.Writers), client.MapWriter{Service: file.Service, Consumer: w.Consumer})
		}
	}
}

// addReaders adds the readers of a contracts file to the usages, and to the map as handlers of the file's service.
func addReaders(m *client.MeshMap, types usages, file shape.File) {
	for _, r := range file.Readers {
		if r.Reply {
			continue
		}
		u := types[r.Type]
		u.addReader(reader{subscription: r.Subscription, consumer: r.Consumer, shape: r.Shape}, r.Unknown)
		types[r.Type] = u
		t := typeOn(m, r.Type)
		t.Handlers = append(slices.Clip(t.Handlers), client.MapHandler{Service: file.Service, Consumer: r.Consumer})
	}
}

// typeOn returns the map's entry for an event type, which it adds if there is none.
func typeOn(m *client.MeshMap, eventType string) *client.MapType {
	i := slices.IndexFunc(m.Types, func(t client.MapType) bool { return t.EventType == eventType })
	if i < 0 {
		i = len(m.Types)
		m.Types = append(m.Types, client.MapType{EventType: eventType})
	}
	return &m.Types[i]
}
