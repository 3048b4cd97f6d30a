package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"jetmesh/internal/retry"
)

const (
	mostBytes   = 64 << 20 // of an answer
	repetitions = 4
	firstPause  = 200 * time.Millisecond // then 0.4, 0.8 and 1.6 seconds, or the server's Retry-After
)

var errTooLong = fmt.Errorf("the answer is longer than %d MiB", mostBytes>>20)

// send retries a request after no response or a retryable status.
func (c *Client) send(ctx context.Context, r request) (Response, error) {
	asking, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for i, b := 0, retry.Start(firstPause, c.timeout); ; i++ {
		answer, err := c.once(asking, r)
		if i < repetitions && asking.Err() == nil && again(answer, err) {
			if s, err := strconv.Atoi(answer.Header.Get("Retry-After")); err == nil && s > 0 {
				b.Pause = time.Duration(s) * time.Second
			}
			if b.Wait(asking); asking.Err() == nil {
				continue
			}
			err = asking.Err()
		}
		if err != nil {
			return answer, c.noAnswer(ctx, asking, err)
		}
		return answer, nil
	}
}

// once sends a request and reads the whole response. A truncated response counts as no response.
func (c *Client) once(ctx context.Context, r request) (answer Response, err error) {
	req, err := http.NewRequestWithContext(ctx, r.method, r.url, bytes.NewReader(r.body))
	if err != nil {
		return answer, err
	}
	req.Header = r.header
	resp, err := c.http.Do(req)
	if err != nil {
		return answer, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, mostBytes+1))
	if err == nil && len(body) > mostBytes {
		err = errTooLong
	}
	return Response{Status: resp.StatusCode, Header: resp.Header, Body: body}, err
}

func again(answer Response, err error) bool {
	if err != nil {
		certificate := (*tls.CertificateVerificationError)(nil)
		return !errors.As(err, &certificate) && !errors.Is(err, errTooLong)
	}
	switch answer.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	case http.StatusConflict: // perhaps ours, whose connection broke, is still being done
		var p Problem
		return json.Unmarshal(answer.Body, &p) == nil && p.Code == CodeKeyInUse
	}
	return false
}
