package ops

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/obs/version"
)

// GetMe returns the caller's name and permissions, and the settings that the console needs.
func (s *Handlers) GetMe(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	actor := access.ActorOf(ctx)
	me := client.Me{Name: actor.Name, Permissions: append([]string{}, actor.Permissions()...), Mesh: s.Mesh.Names.Prefix(), Version: version.Read().Version, Environment: s.Console.Environment,
		ConsoleUrl: s.Console.URL, HiddenFields: s.HiddenFrom(access.ActorOf(ctx)), TraceUrl: s.Console.TraceURL, RunbookUrl: s.Console.RunbookURL}
	if actor.Token != nil {
		me.ExpiresAt = actor.Token.ExpiresAt
	}
	if t := access.TenantOf(ctx); t != nil {
		me = client.Me{Name: me.Name, Permissions: me.Permissions, ExpiresAt: me.ExpiresAt, Tenant: t.Name}
	}
	if actor.Person != nil {
		me.Person = true
		me.LogoutUrl = s.Console.LogoutURL
		me.ExpiresAt = actor.Person.ExpiresAt
	}
	return handler.Out{Body: me}, nil
}
