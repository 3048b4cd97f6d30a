package shop

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"jetmesh/saga"
)

// ErrRefused: a service said no.
var ErrRefused = errors.New("refused")

// actions say how each requirement is fulfilled, and how that is undone.
func actions(at Services) saga.Actions {
	type none struct{}
	type receipt struct{ Receipt int }
	return saga.Actions{
		action[Reserve, none]("reserve-stock", at.Stock+"/reservations/", nil),
		action[Charge]("charge-card", at.Cards+"/charges/", func(o *Order, r receipt) error { o.Receipt = r.Receipt; return nil }),
		action[Ship, none]("ship-parcel", at.Shipping+"/shipments/", nil),
	}
}

// action puts a requirement to a URL that ends in its key, and undoes it by a DELETE there. The key is the same for every repetition.
func action[R, T any](code, url string, apply func(*Order, T) error) saga.Action[*Order, R, T] {
	return saga.Action[*Order, R, T]{
		Code: code,
		Forward: func(ctx context.Context, k saga.Key, _ *Order, r R) (answer T, err error) {
			err = call(ctx, http.MethodPut, url+k.String(), r, &answer)
			return answer, err
		},
		Apply: apply,
		Compensate: func(ctx context.Context, k saga.Key, _ R, _ *T) error {
			return call(ctx, http.MethodDelete, url+k.String(), nil, nil)
		},
	}
}

// call tells the one error after which nothing is to be undone from all others: of those nobody knows what came of the request.
func call(ctx context.Context, method, url string, in, out any) error {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, url, &body)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	switch {
	case err != nil:
		return err
	case resp.StatusCode == http.StatusConflict:
		return saga.NotApplied(fmt.Errorf("%w: %s", ErrRefused, strings.TrimSpace(string(answer))))
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %.200s", method, url, resp.Status, answer)
	case out != nil:
		return json.Unmarshal(answer, out)
	}
	return nil
}
