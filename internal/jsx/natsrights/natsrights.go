// Package natsrights reads the connected user's permissions from a NATS server.
package natsrights

import (
	"slices"
	"strings"
	"time"
)

// Subject is where the server answers with an [Info].
const Subject = "$SYS.REQ.USER.INFO"

// Info is the server's answer.
type Info struct {
	Server struct {
		Time time.Time `json:"time"`
	} `json:"server"`
	Data struct {
		User        string `json:"user"`
		Account     string `json:"account"`
		Permissions *struct {
			Publish   Rights    `json:"publish"`
			Responses *struct{} `json:"responses"` // set: the user may also answer, and so ack, the messages it receives
		} `json:"permissions"` // nil: everything is allowed
	} `json:"data"`
}

// Rights are patterns of subjects. The zero value allows everything.
type Rights struct {
	Allow []string `json:"allow"` // empty: everything
	Deny  []string `json:"deny"`
}

// All reports whether every subject that matches a pattern is allowed.
func (r Rights) All(pattern string) bool {
	return !anyOf(r.Deny, overlap, pattern) && (len(r.Allow) == 0 || anyOf(r.Allow, covers, pattern))
}

// Some reports whether a subject that matches a pattern can be allowed.
func (r Rights) Some(pattern string) bool {
	return !anyOf(r.Deny, covers, pattern) && (len(r.Allow) == 0 || anyOf(r.Allow, overlap, pattern))
}

func anyOf(rules []string, matches func(rule, pattern string) bool, pattern string) bool {
	return slices.ContainsFunc(rules, func(rule string) bool { return matches(rule, pattern) })
}

// covers reports whether a pattern matches everything that another one matches.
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

// overlap reports whether some subject matches both.
func overlap(a, b string) bool {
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
