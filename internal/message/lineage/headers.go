package lineage

import "context"

// headersKey finds the innermost headersContext or handlerContext.
type headersKey struct{}

type headersContext struct {
	context.Context
	headers map[string]string
	only    bool // it hides the parent's other headers
}

func (c *headersContext) Value(key any) any {
	if key == (headersKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// WithHeader returns a context that has one more header.
func WithHeader(ctx context.Context, name, value string) context.Context {
	return &headersContext{ctx, map[string]string{name: value}, false}
}

// WithOnlyHeaders returns a context that has no other headers than these.
func WithOnlyHeaders(ctx context.Context, headers map[string]string) context.Context {
	return &headersContext{ctx, headers, true}
}

// Header returns a header of the context, or "". A handler's context has the headers of its event, and none of the
// context that runs the mesh.
func Header(ctx context.Context, name string) string {
	switch c := ctx.Value(headersKey{}).(type) {
	case *headersContext:
		if value, found := c.headers[name]; found || c.only {
			return value
		}
		return Header(c.Context, name)
	case *handlerContext:
		if event, ok := c.handled.(interface{ Header(name string) string }); ok {
			return event.Header(name)
		}
	}
	return ""
}

// Baggage is the header of the W3C's baggage.
const Baggage = "baggage"
