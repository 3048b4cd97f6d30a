package client

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"
)

// ExportEvents streams all events that match. The caller closes the reader. [Config].Timeout bounds only the wait for
// the first byte. An error while reading means that the export is incomplete.
func (c *Client) ExportEvents(ctx context.Context, p ...ExportEventsParams) (io.ReadCloser, error) {
	return c.stream(ctx, p, eventsPath, "export")
}

// ExportFailureGroups streams the groups of [Client.ListFailureGroups]. See [Client.ExportEvents].
func (c *Client) ExportFailureGroups(ctx context.Context, p ...ExportFailureGroupsParams) (io.ReadCloser, error) {
	return c.stream(ctx, p, "failure-groups", "export")
}

// ExportDeadLetters streams all dead letters that match, without payloads. See [Client.ExportEvents].
func (c *Client) ExportDeadLetters(ctx context.Context, p ...ExportDeadLettersParams) (io.ReadCloser, error) {
	return c.stream(ctx, p, "dead-letters", "export")
}

// ExportAudit streams all audit entries that match. See [Client.ExportEvents].
func (c *Client) ExportAudit(ctx context.Context, p ...ExportAuditParams) (io.ReadCloser, error) {
	return c.stream(ctx, p, auditPath, "export")
}

func (c *Client) stream(ctx context.Context, params any, path ...string) (_ io.ReadCloser, err error) {
	r, err := c.request(ctx, http.MethodGet, nil, params, path)
	if err != nil {
		return nil, err
	}
	callCtx, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(c.timeout, cancel).Stop()
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	req, err := http.NewRequestWithContext(callCtx, r.method, r.url, nil)
	if err != nil {
		return nil, c.transportError(ctx, callCtx, err)
	}
	req.Header = r.header
	req.Header.Set("Accept", "text/csv, application/jsonl, application/problem+json")
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.transportError(ctx, callCtx, err)
	}
	if resp.StatusCode == http.StatusOK && !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") { // an HTML response would be a proxy's login page
		return exportBody{resp.Body, cancel}, nil
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20)) // a truncated body is reported as ErrForeign
	return nil, c.problemError(Response{Status: resp.StatusCode, Header: resp.Header, Body: body})
}

type exportBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (s exportBody) Close() error {
	defer s.cancel()
	return s.ReadCloser.Close()
}
