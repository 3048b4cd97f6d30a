package natsrights

import (
	"slices"
	"strings"
	"time"
)

// Subject is the request subject on which the server responds with an [Info].
const Subject = "$SYS.REQ.USER.INFO"

// Info is the server's response to a request on [Subject].
type Info struct {
	Server struct {
		ID   string    `json:"id"`
		Time time.Time `json:"time"`
	} `json:"server"`
	Data struct {
		User        string `json:"user"`
		Account     string `json:"account"`
		Permissions *struct {
			Publish   Rights    `json:"publish"`
			Responses *struct{} `json:"responses"` // if set, the user may also reply to, and so ack, received messages
		} `json:"permissions"` // nil: everything is allowed
	} `json:"data"`
}

// Rights lists allowed and denied subject patterns. The zero value allows everything.
type Rights struct {
	Allow []string `json:"allow"` // empty allows all subjects
	Deny  []string `json:"deny"`
	// Domain is added to a subject before the rules are applied to it. See [InDomain].
	Domain string `json:"-"`
}

// AllowsAll reports whether every subject that matches a pattern is allowed.
func (r Rights) AllowsAll(pattern string) bool {
	pattern = InDomain(r.Domain, pattern)
	return !anyRuleMatches(r.Deny, overlaps, pattern) && (len(r.Allow) == 0 || anyRuleMatches(r.Allow, covers, pattern))
}

// AllowsSome reports whether at least one subject that matches pattern may be allowed.
func (r Rights) AllowsSome(pattern string) bool {
	pattern = InDomain(r.Domain, pattern)
	return !anyRuleMatches(r.Deny, covers, pattern) && (len(r.Allow) == 0 || anyRuleMatches(r.Allow, overlaps, pattern))
}

func anyRuleMatches(rules []string, matches func(rule, pattern string) bool, pattern string) bool {
	return slices.ContainsFunc(rules, func(rule string) bool { return matches(rule, pattern) })
}

// covers reports whether pattern matches every subject that the second pattern matches.
func covers(pattern, subject string) bool {
	p, s := strings.Split(pattern, "."), strings.Split(subject, ".")
	for i, token := range p {
		switch {
		case token == ">":
			return i < len(s)
		case i >= len(s), s[i] == ">", token != "*" && token != s[i]:
			return false
		}
	}
	return len(p) == len(s)
}

// overlaps reports whether at least one subject matches both patterns.
func overlaps(a, b string) bool {
	p, s := strings.Split(a, "."), strings.Split(b, ".")
	for i := range min(len(p), len(s)) {
		switch {
		case p[i] == ">" || s[i] == ">":
			return true
		case p[i] != s[i] && p[i] != "*" && s[i] != "*":
			return false
		}
	}
	return len(p) == len(s)
}
