package webhook

import (
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/idna"
)

// A RefusedError reports that a request was not sent because its URL, its address or a header is not allowed. It
// contains no secrets, and does not reveal the refused address.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return "webhook: refused: " + e.Reason }

func newRefusedError(reason string) error { return &RefusedError{reason} }

// checkURL runs the checks that need no DNS lookup, and returns the host in its canonical form.
func checkURL(u *url.URL) (host string, err error) {
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return "", newRefusedError("the URL's scheme is not http or https")
	case u.Opaque != "" || u.Host == "":
		return "", newRefusedError("the URL has no host")
	case u.User != nil:
		return "", newRefusedError("the URL contains credentials: send them in a header")
	case u.Fragment != "" || u.RawFragment != "":
		return "", newRefusedError("the URL has a fragment, which is never sent")
	case strings.ContainsFunc(u.RawQuery, func(r rune) bool { return r <= ' ' || r >= 0x7f }):
		return "", newRefusedError("the URL's query holds a space or a character that must be escaped")
	}
	if port := u.Port(); port != "" {
		if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
			return "", newRefusedError("the URL's port is not between 1 and 65535")
		}
	}
	return canonicalHost(u.Hostname())
}

// canonicalHost normalises a host for the address check and the DNS lookup. It refuses numeric forms that some
// resolvers treat as IP addresses, such as 127.1 and 0x7f000001.
func canonicalHost(host string) (string, error) {
	if strings.ContainsFunc(host, func(r rune) bool { return r >= 0x80 }) {
		ascii, err := idna.Lookup.ToASCII(host) // convert an international name to ASCII, as net/http does
		if err != nil {
			return "", newRefusedError("the URL's host is not a valid host name")
		}
		host = ascii
	}
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if ip, err := netip.ParseAddr(host); err == nil {
		if ip.Zone() != "" {
			return "", newRefusedError("the URL's address has a zone")
		}
		return ip.Unmap().String(), nil
	}
	if host == "" || len(host) > 253 {
		return "", newRefusedError("the URL's host is not a valid host name")
	}
	last := ""
	for label := range strings.SplitSeq(host, ".") {
		if label == "" || len(label) > 63 || strings.ContainsFunc(label, func(r rune) bool {
			return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' && r != '_'
		}) {
			return "", newRefusedError("the URL's host is not a valid host name")
		}
		last = label
	}
	if digits, hex := strings.CutPrefix(last, "0x"); strings.Trim(last, "0123456789") == "" || hex && strings.Trim(digits, "0123456789abcdef") == "" {
		return "", newRefusedError("the URL's host is numeric, but not an IP address in standard notation")
	}
	return host, nil
}

// originOf returns the normalised scheme, host and port of a URL that has passed checkURL.
func originOf(u *url.URL) string {
	host, _ := canonicalHost(u.Hostname())
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return u.Scheme + "://" + net.JoinHostPort(host, strings.TrimLeft(port, "0"))
}

// redactURL reduces a URL to its scheme and host, because many services put a secret in the path or query.
func redactURL(u *url.URL) string { return u.Scheme + "://" + u.Host + "/" + maskedText }

const maskedText = "…"
