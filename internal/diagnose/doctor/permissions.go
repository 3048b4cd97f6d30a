package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/mesh"
)

// permissionsTimeout is short, because the server never responds to a user who may not query its permissions.
const permissionsTimeout = 2 * time.Second

var checkPermissions = check{"nats.permissions", func(ctx context.Context, e *examination) ([]Finding, error) {
	asking, cancel := context.WithTimeout(ctx, min(permissionsTimeout, e.Timeout/2))
	defer cancel()
	info, err := askUserInfo(asking, e.m)
	if err != nil {
		f := errorFinding("", err)
		f.Found = "this user's permissions are unknown: " + err.Error()
		if errors.Is(err, natsconn.ErrOtherServer) {
			return []Finding{f.level(Warning, "remove no_sys_acc from the leaf node's configuration")}, nil
		}
		return []Finding{f.level(Warning, "let it publish to $SYS.REQ.USER.INFO, and subscribe to its inbox")}, nil
	}
	f := ok("user %s of account %s", orDash(info.Data.User), orDash(info.Data.Account)).fact("user", info.Data.User).fact("account", info.Data.Account)
	if info.Data.Permissions == nil {
		f.Found += " has the permissions of every role: relay, handler, webhook and admin"
		return []Finding{f.fact("roles", []string{"relay", "handler", "webhook", "admin"})}, nil
	}
	may, lacks := []string{}, map[mesh.Role][]string{}
	var closestRole mesh.Role // the role with the fewest missing permissions
	peers := e.m.Names.AdminSubject(">")
	optional := func(subject string) bool {
		return subject == peers || natsrights.IsLongAck(subject)
	}
	for _, role := range mesh.Roles() {
		lacks[role] = slices.DeleteFunc(info.missingPermissions(e.m.Names.Permissions(role)), optional)
		if len(lacks[role]) == 0 {
			may = append(may, string(role))
		}
		if closestRole == "" || len(lacks[role]) < len(lacks[closestRole]) {
			closestRole = role
		}
	}
	f = f.fact("roles", may)
	if len(may) > 0 {
		f.Found += " has all permissions for " + strings.Join(may, ", ")
		// This is no warning, because a mesh with one outbox does not need the subject.
		if slices.Contains(may, string(mesh.RoleAdmin)) && !info.Data.Permissions.Publish.AllowsAll(peers) {
			f.Found += "; to reach other outboxes, let it publish and subscribe to " + peers
		}
		// Neither is this, because a server does not tell a client its feature flags.
		if slices.ContainsFunc(info.missingPermissions(e.m.Names.Permissions(mesh.Role(may[0]))), natsrights.IsLongAck) {
			f.Found += "; with the NATS feature flag js_ack_fc_v2, it needs the acks that `jetmesh topology permissions` prints"
		}
		return []Finding{f}, nil
	}
	f.Found += fmt.Sprintf(" has too few permissions for any role; for the role %s it lacks %s", closestRole, joinFirstFew(lacks[closestRole], ", "))
	f = f.fact("role", string(closestRole)).fact("lacks", lacks[closestRole])
	command := "jetmesh topology permissions"
	if e.Domain != "" {
		command += " --nats-domain " + e.Domain
	}
	return []Finding{f.level(Error, "grant the missing permissions: `%s` prints them", command)}, nil
}}

// missingPermissions returns the publish permissions in p that the user lacks. Subscribe permissions are not compared,
// because the user may have its own inbox prefix.
func (i userInfo) missingPermissions(p mesh.Permissions) []string {
	var missing []string
	for _, subject := range p.Publish {
		if !i.Data.Permissions.Publish.AllowsAll(subject) {
			missing = append(missing, subject)
		}
	}
	return missing
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// mayRead reports whether the NATS user is known to have the right to get a stream's messages.
func (e *examination) mayRead(ctx context.Context, stream string) bool {
	ctx, cancel := context.WithTimeout(ctx, min(permissionsTimeout, e.Timeout/2))
	defer cancel()
	info, err := askUserInfo(ctx, e.m)
	rights := info.Data.Permissions
	return err == nil && (rights == nil || rights.Publish.AllowsAll("$JS.API.STREAM.MSG.GET."+stream))
}
