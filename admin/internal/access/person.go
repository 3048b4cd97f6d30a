package access

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/text/clip"
)

// A Person is a caller without a token, whom a login outside jetmesh has authenticated. The server stores nothing
// about a person.
type Person struct {
	ID          string // stays the same when the name changes; default Name
	Name        string
	Permissions []string  // permission names from openapi.yaml; "*" grants all
	Tenant      *Tenant   // nil for an operator; a tenant has no permissions
	ExpiresAt   time.Time // when the session ends; zero if another program owns the session
}

// Actor checks the person, and returns them as the caller of an operation that requires permission.
func (p Person) Actor(permission string) (Actor, error) {
	if p.Name == "" || strings.ContainsFunc(p.Name, unicode.IsControl) {
		return Actor{}, errors.New("the user's Name must be one line of text")
	}
	p.ID = cmp.Or(p.ID, p.Name)
	if p.Tenant != nil {
		tenant, err := p.Tenant.checked()
		if err != nil {
			return Actor{}, fmt.Errorf("the user's Tenant: %w", err)
		}
		p.Tenant = &tenant
		p.Permissions = nil
	}
	return Actor{Name: clip.Text(p.Name, 128), Person: &p, Permission: permission}, nil
}

// ownerID cannot equal a token's id, which has no colon. It includes the tenant, because two tenants may each have a
// user of one name.
func (p *Person) ownerID() string {
	var tenant string
	if p.Tenant != nil {
		tenant = p.Tenant.Name
	}
	return "person:" + bucket.Digest(tenant, p.ID)
}
