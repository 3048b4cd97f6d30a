package notify

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"jetmesh/internal/text/clip"
)

// Errors, ids and names come from handlers, partners and tenants. This file keeps such untrusted text from being
// interpreted as markup, mentions or control characters.

// oneLine replaces characters that begin a line, control a terminal or change the direction of text.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			return ' '
		}
		return r
	}, s)
}

// shortLine shortens untrusted text, such as a handler's error, to one line of a message.
func shortLine(s string) string { return clip.Text(oneLine(s), 300) }

var (
	linkMarkup = strings.NewReplacer("<", "< ", "](", "] (", "://", ": //", "www.", "www .")
	atSign     = regexp.MustCompile(`[A-Za-z0-9]@[A-Za-z0-9-]+\.[A-Za-z]|@`) // matches an @ within a mail address, or any other @
)

// withoutMarkup breaks up mentions and links with spaces. Escaping would not work in every chat: some do not decode
// entities, and some ignore backslashes.
func withoutMarkup(text string) string {
	return atSign.ReplaceAllStringFunc(linkMarkup.Replace(text), func(at string) string {
		if at == "@" || strings.Contains(at, "@everyone") || strings.Contains(at, "@here") { // Discord recognises these even inside words
			return strings.Replace(at, "@", "@ ", 1)
		}
		return at
	})
}

// chatText formats a message for any chat with Slack-compatible webhooks. Only links to the console stay clickable.
func chatText(m message) string {
	var own []string
	if m.Notification != nil {
		own = append(own, "see: "+m.Notification.Link+"\n")
	} else {
		for _, c := range m.Alert.Causes {
			own = append(own, "Console: "+c.Link+"\n")
		}
	}
	var b strings.Builder
	for line := range strings.Lines(m.text()) {
		if !slices.Contains(own, line) {
			line = withoutMarkup(line)
		}
		b.WriteString(line)
	}
	return b.String()
}

// redactedReason shortens a server's error response to one line, and masks any secrets that it echoes.
func redactedReason(text string, secrets ...string) string {
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // longest first: one secret may contain another
	for _, secret := range secrets {
		if secret == "" {
			continue
		}
		for _, form := range []string{secret, url.QueryEscape(secret), url.PathEscape(secret), strings.ReplaceAll(secret, "/", `\/`)} {
			text = strings.ReplaceAll(text, form, "[secret]")
		}
	}
	return clip.Text(strings.Join(strings.Fields(oneLine(text)), " "), 300)
}

// secrets returns the parts of a webhook receiver that must not appear in errors. Chat services put their secret into
// the URL's path or query.
func (to *Receiver) secrets() []string {
	list := []string{to.Secret}
	u, err := url.Parse(to.Target)
	if err != nil {
		return list
	}
	add := func(minLength int, parts ...string) {
		list = append(list, slices.DeleteFunc(parts, func(part string) bool { return len(part) < minLength })...)
	}
	add(4, u.Path, u.EscapedPath(), u.RawQuery)
	add(9, strings.Split(u.Path, "/")...) // shorter segments are ordinary words, such as "services"
	for _, values := range u.Query() {
		add(4, values...)
	}
	return list
}
