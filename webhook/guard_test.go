package webhook_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"testing"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

// names is a name service.
type names map[string][]string

func (n names) LookupNetIP(_ context.Context, _, host string) (list []netip.Addr, err error) {
	for _, text := range n[host] {
		list = append(list, netip.MustParseAddr(text))
	}
	if list == nil {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return list, nil
}

// What becomes of a URL.
const (
	allowed = "allowed"
	blocked = "blocked" // for good
	nowhere = "nowhere" // no such host: it is tried again
	unread  = "unread"  // it is no URL
)

func TestClientReachesPublicAddressesAlone(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://10.0.0.5:3128") // is not asked
	errReached := errors.New("it would be reached")
	c, err := webhook.NewClient(webhook.ClientConfig{AllowedHosts: []string{"Internal.Example", "10.9.9.9"}, Resolver: names{
		"hooks.example": {"93.184.216.34"}, "mapped.example": {"::ffff:93.184.216.34"}, "localhost": {"127.0.0.1"}, "internal.example": {"10.0.0.5"},
		"x.internal.example": {"10.0.0.5"}, "internal.example.evil.test": {"10.0.0.5"}, "mixed.example": {"93.184.216.34", "127.0.0.1"},
		"mixed6.example": {"93.184.216.34", "fd00::1"}, "zone.example": {"fe80::1%lo"}, "xn--bcher-kva.example": {"93.184.216.34"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	c.BeforeConnect(func(string) error { return errReached })
	c2, err := webhook.NewClient(webhook.ClientConfig{Resolver: names{}, DeniedNetworks: []netip.Prefix{netip.MustParsePrefix("93.184.216.0/24"), netip.MustParsePrefix("2606:4700::/32")}})
	if err != nil {
		t.Fatal(err)
	}
	c2.BeforeConnect(func(string) error { return errReached })
	for text, want := range map[string]string{
		"http://93.184.216.34/": blocked, "http://[::ffff:93.184.216.34]/": blocked, "http://[2606:4700:4700::1111]/": blocked, "http://1.1.1.1/": allowed,
	} {
		if got := verdict(t, c2, text, errReached); got != want {
			t.Errorf("%s is %s beside denied networks, want %s", text, got, want)
		}
	}
	if _, err := webhook.NewClient(webhook.ClientConfig{DeniedNetworks: []netip.Prefix{netip.MustParsePrefix("::ffff:93.184.216.0/120")}}); err == nil {
		t.Error("a network in a form in which no address is judged is taken")
	}
	for want, list := range map[string][]string{
		allowed: {
			"https://93.184.216.34/", "https://[2606:4700:4700::1111]/", "http://[::ffff:1.1.1.1]/", "http://100.128.0.1/", "http://172.32.0.1/", "http://198.20.0.1/",
			"http://192.0.1.1/", "http://169.253.255.255/", "http://169.255.0.0/", "HTTP://hooks.example/", "hTTps://hooks.example:8443/", "http://HOOKS.example./",
			"http://mapped.example/", "http://bücher.example/", "http://internal.example/", "http://INTERNAL.example/", "http://internal.example./", "http://10.9.9.9/",
			"http://[::ffff:10.9.9.9]/",
		},
		blocked: {
			"http://127.0.0.1/", "http://127.255.255.254/", "http://localhost/", "http://LOCALHOST/", "http://localhost./", "http://0.0.0.0/", "http://0.1.2.3/",
			"http://10.0.0.1/", "http://172.16.0.1/", "http://172.31.255.255/", "http://192.168.1.1/", "http://100.64.0.1/", "http://100.100.100.200/",
			"http://169.254.169.254/", "http://169.254.170.2/", "http://168.63.129.16/", "http://192.0.2.1/", "http://198.51.100.1/", "http://203.0.113.1/",
			"http://192.88.99.1/", "http://198.18.0.1/", "http://198.19.255.255/", "http://224.0.0.1/", "http://239.255.255.255/", "http://240.0.0.1/",
			"http://255.255.255.254/", "http://255.255.255.255/", "http://192.0.0.9/", "http://192.31.196.1/", "http://192.52.193.1/", "http://192.175.48.1/",
			"http://[::]/", "http://[::1]/", "http://[::ffff:127.0.0.1]/", "http://[::ffff:7f00:1]/", "http://[0:0:0:0:0:ffff:127.0.0.1]/", "http://[::127.0.0.1]/",
			"http://[64:ff9b::7f00:1]/", "http://[64:ff9b::a9fe:a9fe]/", "http://[64:ff9b:1::7f00:1]/", "http://[2001:db8::1]/", "http://[3fff::1]/",
			"http://[2001:2::1]/", "http://[2001:10::1]/", "http://[2001:20::1]/", "http://[2001:1::1]/", "http://[2002:7f00:1::]/", "http://[100::1]/",
			"http://[100:0:0:1::1]/", "http://[5f00::1]/", "http://[4000::1]/", "http://[fe80::1]/", "http://[febf::1]/", "http://[fec0::1]/", "http://[fc00::1]/",
			"http://[ff02::1]/", "http://[ff0e::1]/", "http://[fe80::1%25lo]/", "http://zone.example/",
			// Addresses to some resolvers.
			"http://0177.0.0.1/", "http://0x7f.0.0.1/", "http://0x7f000001/", "http://2130706433/", "http://017700000001/", "http://127.1/", "http://127.0.1/",
			"http://0/", "http://4294967297/", "http://127.0.0.1./", "http://localhost../", "http://127.0.0.0x1/",
			"http://①②⑦.⓪.⓪.①/", "http://127。0。0。1/", "http://ⓛⓞⓒⓐⓛⓗⓞⓢⓣ/", "http://lOcAlhoſt/",
			"http://user:pass@hooks.example/", "http://example.com@127.0.0.1/", "http://example.com:80@127.0.0.1/", "http://hooks.example/a?b c",
			"http://hooks.example/?ü", "http://hooks.example:0/", "http://hooks.example:65536/", "http:///x", "http:127.0.0.1", "http:/127.0.0.1/", "//127.0.0.1/", "/path",
			"ftp://hooks.example/", "file:///etc/passwd", "gopher://hooks.example/", "unix:///run/x", "javascript:alert(1)", "data:,x", "http+unix://x/",
			"http://mixed.example/", "http://mixed6.example/", "http://x.internal.example/", "http://internal.example.evil.test/", "http://a,b/", "http://hooks.example/#f",
		},
		nowhere: {"http://nobody.example/"},
		unread: {
			`http://127.0.0.1\@example.com/`, "http://%31%32%37.0.0.1/", "http://127.0.0.1%00.example.com/", "http://127.0.0.1%23.example.com/", "http://[127.0.0.1]/",
			"http://[localhost]/", "http://example.com[::1]/", "http://[::1]example.com/", "http://::1/", "http://exa mple.com/", "http://hooks.example/\r\nX: y",
			"http://hooks.example/\t", " http://x/", "http://hooks.example:-1/", "http://hooks.example:http/",
		},
	} {
		for _, text := range list {
			got := verdict(t, c, text, errReached)
			if got != want {
				t.Errorf("%s is %s, want %s", text, got, want)
			}
		}
	}
}

func verdict(t *testing.T, c *webhook.Client, text string, errReached error) string {
	u, err := url.Parse(text)
	if err != nil {
		return unread
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://x/", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.URL = u
	req.Host = ""
	answer, err := c.Do(req)
	refusal, permanent := (*webhook.RefusedError)(nil), (*mesh.PermanentError)(nil)
	switch {
	case err == nil:
		answer.Body.Close()
		return "answered"
	case errors.Is(err, errReached):
		return allowed
	case errors.As(err, &refusal) && errors.As(err, &permanent):
		return blocked
	case errors.As(err, &refusal) || errors.As(err, &permanent):
		return "half refused"
	}
	if err.Error() == "look up "+u.Hostname()+": no such host" {
		return nowhere
	}
	return err.Error()
}

// Check only decides: nothing is dialled, and the resolver is a map.
func TestAddressBehindNAT64IsJudgedByItsIPv4Address(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]bool{
		"64:ff9b::93.184.216.34": true, "64:ff9b::10.0.0.5": false, "64:ff9b::1.1.1.1": false, // the last one is denied
		"2a00:1:2::93.184.216.34": true, "2a00:1:2::10.0.0.5": false, // the resolver's prefix
		"fd00:64:0:5db8:d8:2200::": true, "fd00:64:0:a00:0:500::": false, // the configured /48
		"2a00:1:3::10.0.0.5": true, "fd00:65::93.184.216.34": false, // no NAT64
	} {
		c, err := webhook.NewClient(webhook.ClientConfig{
			Resolver:      names{"hooks.example": {address}, "ipv4only.arpa.": {"192.0.0.170", "2a00:1:2::192.0.0.170"}},
			NAT64Prefixes: []netip.Prefix{netip.MustParsePrefix("fd00:64::/48")}, DeniedNetworks: []netip.Prefix{netip.MustParsePrefix("1.1.1.0/24")},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Check(t.Context(), "https://hooks.example/"); (err == nil) != want {
			t.Errorf("%s: %v, want allowed: %t", address, err, want)
		}
	}
}
