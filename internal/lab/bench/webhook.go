package bench

import (
	"context"
	"fmt"
	"slices"
)

// Webhook holds the results and conditions of RunWebhook. Scripts read the JSON keys.
type Webhook struct {
	Ratio       float64 `json:"webhook_ratio" about:"webhook_per_s over bare_client_per_s, the median over the rounds"`
	Kept        float64 `json:"kept_percent" about:"others_per_s of nine_per_s, the median over the rounds: what nine endpoints keep when a tenth hangs"`
	Delivered   float64 `json:"webhook_per_s" about:"events of a backlog in the stream, delivered to one endpoint, the median of the rounds"`
	Bare        float64 `json:"bare_client_per_s" about:"the same requests by a loop around Go's client, signed alike, on as many connections"`
	Nine        float64 `json:"nine_per_s" about:"events delivered to nine of ten endpoints, each of which gets as many"`
	Others      float64 `json:"others_per_s" about:"the same while the tenth never answers"`
	Rounds      int     `json:"rounds" about:"in each of which all four are measured, one after the other"`
	Events      int     `json:"events" about:"of each in a round"`
	Connections int     `json:"connections" about:"requests at once to one endpoint; to each of ten it is 16"`
	Conditions
	Each []WebhookRound `json:"each"`
}

// WebhookRound holds the rates of one round. Each round is reported, because a median hides bimodal results.
type WebhookRound struct {
	Round     int     `json:"round"`
	Delivered float64 `json:"webhook_per_s"`
	Bare      float64 `json:"bare_client_per_s"`
	Nine      float64 `json:"nine_per_s"`
	Others    float64 `json:"others_per_s"`
}

// RunWebhook measures webhook deliveries to a receiver in this process. It needs Events, Connections and Rounds.
//
// The mesh reads a backlog from the stream and does its full work: it checks addresses, keeps the response, publishes
// each outcome and acks. No relay runs. The bare loop has its events in memory, and only signs, sends and reads the
// response.
func RunWebhook(ctx context.Context, cfg Config) (Webhook, error) {
	b := newBench(cfg)
	r := Webhook{Rounds: cfg.Rounds, Events: cfg.Events, Connections: cfg.Connections, Each: make([]WebhookRound, cfg.Rounds)}
	var steps []step
	for i := range r.Each {
		steps = append(steps, step{fmt.Sprintf("webhooks_%d", i+1), func(ctx context.Context, p *phase) error {
			r.Each[i].Round = i + 1
			return p.webhookRound(ctx, &r.Each[i])
		}})
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Webhook{}, err
	}
	r.Conditions = b.result.Conditions
	r.summarize()
	return r, nil
}

// webhookRound measures each variant once. Every second round reverses the order.
func (p *phase) webhookRound(ctx context.Context, r *WebhookRound) error {
	to, err := startReceiver()
	if err != nil {
		return err
	}
	p.stops = append(p.stops, to.stop)
	w := webhookVariants{phase: p, receiver: to}
	variants := []struct {
		name string
		rate *float64
		run  func(context.Context) (*receiverTurn, error)
	}{{"bare client", &r.Bare, w.bareClient}, {"webhooks", &r.Delivered, w.oneEndpoint}, {"nine", &r.Nine, w.tenEndpoints}, {"nine while one hangs", &r.Others, w.tenWithOneHanging}}
	if r.Round%2 == 0 {
		slices.Reverse(variants)
	}
	for _, variant := range variants {
		turn, err := variant.run(ctx)
		if err != nil {
			return err
		}
		if *variant.rate, err = turn.rate(); err != nil {
			return err
		}
		p.logf("%s: %.0f per second, %d requests", variant.name, *variant.rate, turn.count.Load())
	}
	return nil
}

// summarize computes the medians over the rounds.
func (r *Webhook) summarize() {
	var delivered, bare, nine, others, ratios, kept []float64
	for i, one := range r.Each {
		delivered = append(delivered, one.Delivered)
		bare = append(bare, one.Bare)
		nine = append(nine, one.Nine)
		others = append(others, one.Others)
		ratios = append(ratios, one.Delivered/one.Bare)
		kept = append(kept, 100*one.Others/one.Nine)
		r.Each[i] = WebhookRound{one.Round, round(one.Delivered, 0), round(one.Bare, 0), round(one.Nine, 0), round(one.Others, 0)}
	}
	r.Ratio = round(median(ratios), 3)
	r.Kept = round(median(kept), 1)
	r.Delivered = round(median(delivered), 0)
	r.Bare = round(median(bare), 0)
	r.Nine = round(median(nine), 0)
	r.Others = round(median(others), 0)
}
