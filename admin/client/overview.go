package client

import "context"

// GetOverview returns the current problems that the token may see, worst first. It also works while Postgres or NATS is
// unreachable.
func (c *Client) GetOverview(ctx context.Context) (Overview, error) {
	return get[Overview](ctx, c, nil, "overview")
}

// ListRates returns the subscriptions' counts for each minute of the last hours, oldest first.
func (c *Client) ListRates(ctx context.Context, p ...ListRatesParams) (RateList, error) {
	return get[RateList](ctx, c, p, "rates")
}

// GetCharts returns failing events and latency over an hour, a day or a week, with marks for replays and pauses.
func (c *Client) GetCharts(ctx context.Context, p ...GetChartsParams) (Charts, error) {
	return get[Charts](ctx, c, p, "charts")
}

// GetDoctorReport runs the checks of jetmesh doctor on the server. While Running is true, the findings are those of the
// previous run.
func (c *Client) GetDoctorReport(ctx context.Context) (DoctorReport, error) {
	return get[DoctorReport](ctx, c, nil, "doctor")
}

// GetMe returns the caller, its permissions, and the server's settings for the console.
func (c *Client) GetMe(ctx context.Context) (Me, error) {
	return get[Me](ctx, c, nil, "me")
}
