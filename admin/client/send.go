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
	maxResponseBytes = 64 << 20
	maxRetries       = 4
	firstRetryDelay  = 200 * time.Millisecond // later retries wait 0.4, 0.8 and 1.6 seconds, or the server's Retry-After
)

var errTooLong = fmt.Errorf("the answer is longer than %d MiB", maxResponseBytes>>20)

// send retries a request after no response or a retryable status.
func (c *Client) send(ctx context.Context, r request) (Response, error) {
	callCtx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for i, b := 0, retry.Start(firstRetryDelay, c.timeout); ; i++ {
		answer, err := c.sendOnce(callCtx, r)
		if i < maxRetries && callCtx.Err() == nil && shouldRetry(answer, err) {
			if s, err := strconv.Atoi(answer.Header.Get("Retry-After")); err == nil && s > 0 {
				b.Pause = time.Duration(s) * time.Second
			}
			b.Wait(callCtx)
			if callCtx.Err() == nil {
				continue
			}
			err = callCtx.Err()
		}
		if err != nil {
			return answer, c.transportError(ctx, callCtx, err)
		}
		return answer, nil
	}
}

// sendOnce sends a request and reads the whole response. A truncated response counts as no response.
func (c *Client) sendOnce(ctx context.Context, r request) (answer Response, err error) {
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
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err == nil && len(body) > maxResponseBytes {
		err = errTooLong
	}
	return Response{Status: resp.StatusCode, Header: resp.Header, Body: body}, err
}

func shouldRetry(answer Response, err error) bool {
	if err != nil {
		certificate := (*tls.CertificateVerificationError)(nil)
		return !errors.As(err, &certificate) && !errors.Is(err, errTooLong)
	}
	switch answer.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	case http.StatusConflict: // an earlier try, whose connection broke, may still be running
		var p Problem
		return json.Unmarshal(answer.Body, &p) == nil && p.Code == CodeKeyInUse
	}
	return false
}
