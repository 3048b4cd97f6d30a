package main

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// secrets are the passwords, tokens and keys of the settings, the longest first.
type secrets []string

// secretInText matches the usual places of a secret in free text: the first group stays, the second is the secret.
var secretInText = []*regexp.Regexp{
	regexp.MustCompile(`(://[^\s:/@]*:)([^\s,"]+)(@)`),
	regexp.MustCompile(`((?:nats|tls|wss?|https?)://)([^\s:/@]+)(@)`),
	regexp.MustCompile(`(?i)((?:password|passwd|secret|token|api[-_]?key)(?:\\?": ?\\?"|=\\?"|=))('[^']*'|[^\s"&\\]+)`),
	regexp.MustCompile(`(Bearer |Basic |whsec_)([\w+/=.~-]{6,})`),
}

// learn notes the secrets among a command's settings.
func (s *secrets) learn(cmd *cobra.Command) {
	for name, flag := range flagsOf(cmd) {
		value := flag.Value.String()
		if flag.Value.Type() != "string" || mask(name, value) == value {
			continue
		}
		s.add(value)
		for _, pattern := range secretInText {
			for _, found := range pattern.FindAllStringSubmatch(value, -1) {
				s.add(strings.Trim(found[2], "'"))
				if decoded, err := url.PathUnescape(found[2]); err == nil {
					s.add(decoded)
				}
			}
		}
	}
	slices.SortFunc(*s, func(a, b string) int { return len(b) - len(a) })
}

func (s *secrets) add(secret string) {
	if len(secret) >= 4 && !slices.Contains(*s, secret) { // a shorter one would mask parts of many words
		*s = append(*s, secret)
	}
}

// hide masks the known secrets in a text, and whatever stands in the usual places of one.
func (s secrets) hide(text string) string {
	for _, secret := range s {
		text = strings.ReplaceAll(text, secret, masked)
	}
	for _, pattern := range secretInText {
		text = pattern.ReplaceAllString(text, "${1}"+masked+"${3}")
	}
	return text
}
