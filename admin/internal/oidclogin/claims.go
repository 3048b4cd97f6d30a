package oidclogin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/oauth2"

	"jetmesh/internal/text/clip"
)

// claims holds what the provider says about a person.
type claims map[string]any

type identity struct {
	subject, name string
	groups        []string
}

func (c claims) identity(subject, groupsClaim string) (identity, error) {
	name := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, cmp.Or(c.name(), subject))
	groups, found := c.groups(groupsClaim)
	if elsewhere, _ := c["_claim_names"].(map[string]any); !found && elsewhere[groupsClaim] != nil {
		return identity{}, fmt.Errorf("%s is in too many groups for an ID token: "+
			"let the provider send only the groups that are assigned to this application", name)
	}
	return identity{subject: subject, name: clip.Text(name, 128), groups: groups}, nil
}

// name returns the person's name for the audit log, or "". It skips an address that is not marked as verified,
// because anybody could claim it.
func (c claims) name() string {
	text := func(claim string) string { s, _ := c[claim].(string); return s }
	email, user := text("email"), text("preferred_username")
	switch c["email_verified"] {
	case true, "true":
		return cmp.Or(email, user)
	case false, "false":
		if strings.EqualFold(user, email) { // some providers use the address as the user name
			return ""
		}
	}
	return user
}

// groups reads a claim by its whole name, which may be a URL, or else by a path such as realm_access.roles. The claim
// is a list, one name, or an object whose keys are the names.
func (c claims) groups(claim string) (names []string, found bool) {
	value := c[claim]
	if value == nil {
		value = map[string]any(c)
		for key := range strings.SplitSeq(claim, ".") {
			object, _ := value.(map[string]any)
			value = object[key]
		}
	}
	switch v := value.(type) {
	case string:
		names = []string{v}
	case []string:
		names = v
	case map[string]any:
		names = slices.Sorted(maps.Keys(v))
	case []any:
		for _, item := range v {
			if name, ok := item.(string); ok {
				names = append(names, name)
			}
		}
	}
	return names, value != nil
}

// addUserInfo adds the claims that the provider leaves out of its ID tokens.
func (c claims) addUserInfo(ctx context.Context, d *discovery, tokens *oauth2.Token, subject string) error {
	info, err := d.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return err
	}
	if info.Subject != subject {
		return errors.New("it describes another subject")
	}
	var more claims
	if err := info.Claims(&more); err != nil {
		return err
	}
	c.merge(more)
	return nil
}

// merge adds the claims that c lacks. An address and its email_verified always come from the same source.
func (c claims) merge(more claims) {
	if more["email"] != nil && (c["email"] == nil || c["email_verified"] == nil) {
		c["email"] = more["email"]
		c["email_verified"] = more["email_verified"]
	}
	for name, value := range more {
		if c[name] == nil && name != "email_verified" {
			c[name] = value
		}
	}
}
