package errortext

import "testing"

func TestCleanKeepsOnlyTheHostsOfURLs(t *testing.T) {
	for text, want := range map[string]string{
		`Get "https://api.example.com/v1/send?key=SECRET": EOF`:     `Get "https://api.example.com/…": EOF`,
		`Get "https://example.com/?q=a b&key=\"SECRET\"": EOF`:      `Get "https://example.com/…": EOF`,
		`post https://example.com/T1/SECRET, then http://b:80?k=S.`: `post https://example.com/…, then http://b:80/….`,
		`(see https://example.com#SECRET)`:                          `(see https://example.com/…)`,
		`dial postgres://shop:SECRET@db:5432: refused`:              `dial postgres://db:5432: refused`,
		`dial postgres://shop:SEC/RET@db/shop: refused`:             `dial postgres://…: refused`,
		`nats://SECRET@[::1]:4222 is down`:                          `nats://[::1]:4222 is down`,
		"a\x00b \xff":                                               "a\ufffdb \ufffd",
	} {
		if got := Clean(text); got != want || Clean(got) != got {
			t.Errorf("%q became %q and then %q, want %q", text, got, Clean(got), want)
		}
	}
}

func TestCleanLeavesOtherTextAlone(t *testing.T) {
	for _, text := range []string{"", "żółć 你好", "open /etc/shop/key: denied", "ada@example.com bounced", "https://example.com/ is down", "a :// b", "http:// is missing"} {
		if got := Clean(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
