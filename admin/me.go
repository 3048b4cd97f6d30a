package admin

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/internal/obs/version"
)

// getMe answers the operation.
func (s *opsHandlers) getMe(ctx context.Context, _ in[none, none]) (out, error) {
	who := access.ActorOf(ctx)
	me := client.Me{Name: who.Name, Permissions: []string{"*"}, Mesh: s.Mesh.Names.Prefix(), Version: version.Read().Version, Environment: s.console.Environment,
		ConsoleUrl: s.console.URL, HiddenFields: s.console.HiddenFields, TraceUrl: s.console.TraceURL, RunbookUrl: s.console.RunbookURL}
	if who.Token != nil {
		me.Permissions, me.ExpiresAt = who.Token.Permissions, who.Token.ExpiresAt
	}
	if t := access.TenantOf(ctx); t != nil {
		me = client.Me{Name: me.Name, Permissions: me.Permissions, ExpiresAt: me.ExpiresAt, Tenant: t.Name}
	}
	return out{Body: me}, nil
}
