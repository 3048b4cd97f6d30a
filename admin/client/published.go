package client

import (
	"context"
	"iter"
)

const publishedEventsPath = "published-events"

// ListPublishedEvents returns a page of published events, newest first, without payloads.
func (c *Client) ListPublishedEvents(ctx context.Context, p ...ListPublishedEventsParams) (PublishedEventPage, error) {
	return get[PublishedEventPage](ctx, c, p, publishedEventsPath)
}

// PublishedEvents iterates over all pages of [Client.ListPublishedEvents]. Limit sets the page size.
func (c *Client) PublishedEvents(ctx context.Context, p ...ListPublishedEventsParams) iter.Seq2[PublishedEvent, error] {
	return pages[PublishedEvent](ctx, c, p, publishedEventsPath)
}

// GetPublishedEvent returns a published event with its payload and each subscriber's status.
func (c *Client) GetPublishedEvent(ctx context.Context, id string) (PublishedEvent, error) {
	return get[PublishedEvent](ctx, c, nil, publishedEventsPath, id)
}
