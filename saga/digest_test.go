package saga

import (
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDigestTellsRequestsApartAndSurvivesDeploys(t *testing.T) {
	t.Parallel()
	type cart struct {
		User  string `json:"-"`
		Cents int
	}
	type grown struct {
		Price  int64 `json:"Cents,omitempty"`
		Coupon string
		Gifts  []string
		Until  time.Time
		Inner  struct{ Tags map[string]int }
		User   *string
		cache  int
	}
	type patch struct {
		Active *bool
		Quota  *int
	}
	type stamped struct {
		time.Time
		User string
	}
	noon := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	letters := map[string]int{"a": 1, "b": 2, "c": 3, "d": 4, "e": 5}
	groups := [][]any{ // the requests of a group are equal, and differ from all others
		{cart{"ada", 5}, &cart{"ada", 5}, struct{ cart }{cart{"ada", 5}}, map[string]any{"User": "ada", "Cents": 5.0},
			grown{Price: 5, User: new("ada"), Gifts: []string{}, Inner: struct{ Tags map[string]int }{map[string]int{}}, cache: 0}},
		{cart{"bob", 5}}, {cart{"ada", 6}}, {grown{Price: 5, User: new("ada"), Coupon: "x"}},
		{patch{}}, {patch{Active: new(false)}}, {patch{Quota: new(0)}}, {map[string]int{"tea": 0}},
		{letters, letters, letters},
		{[]any{"a", "b"}, []string{"a", "b"}}, {[]any{"b", "a"}}, {[]any{`a","b`}}, {[]any{"ab", ""}}, {[]any{"", "ab"}},
		{"\xff"}, {"\xfe"}, {1}, {"1"}, {int64(1<<53 + 1)}, {int64(1 << 53)}, {big.NewInt(7), *big.NewInt(7)}, {big.NewInt(8)},
		{stamped{noon, "ada"}, stamped{noon.In(time.FixedZone("east", 3600)), "ada"}}, {stamped{noon, "bob"}}, {stamped{noon.Add(1), "ada"}},
	}
	var seen []string
	for _, group := range groups {
		for i, request := range group {
			digest, err := digestOf(request)
			if i == 0 {
				seen = append(seen, string(digest))
			}
			if err != nil || slices.Index(seen, string(digest)) != len(seen)-1 {
				t.Errorf("%#v has the digest of group %d, want %d; %v", request, slices.Index(seen, string(digest)), len(seen)-1, err)
			}
		}
	}
	const stored = "f9f9b6da561c0cba93e0ae790036234d180414c34b010afe727822b7dd6f0cb6"
	if digest, _ := digestOf([]any{cart{"ada", 5}, letters, noon, true, 0.5, nil, []byte("x"), big.NewInt(7)}); fmt.Sprintf("%x", digest) != stored {
		t.Errorf("the digest is %x, so repeats of stored requests would be refused", digest)
	}
}

func TestRequestThatCannotBeComparedIsRefused(t *testing.T) {
	t.Parallel()
	type Ring struct{ *Ring }
	ring, loop := new(Ring), map[string]any{}
	ring.Ring = ring
	loop["self"] = loop
	for want, requests := range map[string][]any{
		"set Work.Request": {nil, "", (*int)(nil)},
		".user":            {struct{ Cart, user string }{"tea", "ada"}},
		"leave it out":     {[]any{func() {}}},
		"cycle":            {ring, loop},
	} {
		for i, request := range requests {
			if _, err := digestOf(request); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("request %d: got %v, want %q", i, err, want)
			}
		}
	}
}
