package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// Result holds the results and conditions of Run. The fields of a phase that did not run are 0 or absent. Scripts read
// the JSON keys.
type Result struct {
	RawPublish     float64 `json:"raw_publish_per_s" about:"messages published and acked, by a plain asynchronous publisher"`
	RawConsume     float64 `json:"raw_consume_per_s" about:"messages consumed and acked, by a plain consumer"`
	Insert         float64 `json:"insert_per_s" about:"transactions that write one event each"`
	Relay          float64 `json:"relay_per_s" about:"events of a backlog sent by the relay"`
	EndToEnd       float64 `json:"end_to_end_per_s" about:"events of a backlog sent, handled and settled"`
	RelayRatio     float64 `json:"relay_ratio" about:"relay_per_s over raw_publish_per_s"`
	EndToEndRatio  float64 `json:"end_to_end_ratio" about:"end_to_end_per_s over raw_publish_per_s"`
	LatencyP50     float64 `json:"latency_p50_ms" about:"from commit to handler, median"`
	LatencyP99     float64 `json:"latency_p99_ms" about:"from commit to handler, 99th percentile"`
	Silence        float64 `json:"silence_ms" about:"latency of the first event after a silence; 0: not measured"`
	Write          float64 `json:"write_per_s,omitempty" about:"transactions with a business row and Client.Write"`
	PlainInsert    float64 `json:"plain_insert_per_s,omitempty" about:"the same with a plain insert into the outbox"`
	WriteCost      float64 `json:"write_cost_ratio,omitempty" about:"time with Write over time with a plain insert"`
	Once           float64 `json:"once_per_s,omitempty" about:"events handled by a transactional handler, which inserts a row for each"`
	OnceBatch      float64 `json:"once_batch_per_s,omitempty" about:"end_to_end_per_s with outbox.HandleBatch, which inserts the same rows"`
	BatchOfOnce    float64 `json:"once_batch_of_once,omitempty" about:"once_batch_per_s over once_per_s"`
	BatchOfEmpty   float64 `json:"once_batch_of_end_to_end,omitempty" about:"once_batch_per_s over end_to_end_per_s"`
	Ordered        float64 `json:"ordered_per_s,omitempty" about:"events of one ordered aggregate handled"`
	Start          float64 `json:"start_s,omitempty" about:"until 20 new subscriptions all wait for events"`
	Takeover       float64 `json:"takeover_s,omitempty" about:"from SIGTERM of the active relay to the next handled event"`
	TakeoverKill   float64 `json:"takeover_kill_s,omitempty" about:"the same from SIGKILL"`
	MaxRSS         float64 `json:"max_rss_mb" about:"MiB, largest resident size of the relay's process"`
	DedupeWindow   string  `json:"dedupe_window" about:"duplicate window of the events stream"`
	Events         int     `json:"events" about:"in each throughput phase"`
	Rate           int     `json:"rate" about:"events per second while latency is measured"`
	Seconds        float64 `json:"seconds" about:"for which latency is measured"`
	Concurrency    int     `json:"handler_concurrency" about:"handlers at once, and messages fetched ahead"`
	SilenceSeconds float64 `json:"silence_seconds" about:"idle time before silence_ms is measured"`
	Connections    int     `json:"insert_connections" about:"that insert_per_s uses"`
	Conditions
	Costs []Cost `json:"cpu,omitempty"`
}

// Conditions describe the environment of every run.
type Conditions struct {
	Payload         int    `json:"payload" about:"bytes of each event, without headers"`
	CPUs            int    `json:"cpus" about:"that this run may use"`
	GoVersion       string `json:"go_version" about:"Go release that built this program"`
	GCPercent       int    `json:"gogc" about:"GOGC of the process that runs handlers and raw loops"`
	PostgresVersion string `json:"postgres_version" about:""`
	SharedBuffers   string `json:"shared_buffers" about:"Postgres setting"`
	Durability
	NATSVersion      string  `json:"nats_version" about:"server in a process of its own, over TCP loopback"`
	NATSSyncInterval string  `json:"nats_sync_interval" about:"as found"`
	RoundTrip        float64 `json:"round_trip_ms,omitempty" about:"measured through the delaying proxy"`
}

// finish computes the ratios and rounds the results.
func (r *Result) finish() {
	r.RelayRatio = round(r.Relay/r.RawPublish, 3)
	r.EndToEndRatio = round(r.EndToEnd/r.RawPublish, 3)
	r.BatchOfOnce = round(r.OnceBatch/r.Once, 3)
	r.BatchOfEmpty = round(r.OnceBatch/r.EndToEnd, 3)
	for _, rate := range []*float64{&r.RawPublish, &r.RawConsume, &r.Insert, &r.Relay, &r.EndToEnd, &r.OnceBatch} {
		*rate = round(*rate, 0)
	}
	for _, latency := range []*float64{&r.LatencyP50, &r.LatencyP99, &r.Silence} {
		*latency = round(*latency, 3)
	}
	r.MaxRSS = round(r.MaxRSS, 1)
}

// WriteJSON writes a result as one JSON object.
func WriteJSON(w io.Writer, result any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(result)
}

// WriteTable writes a result as text: a line for each field, then a table for each slice.
func WriteTable(w io.Writer, result any) error {
	out := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	v := reflect.ValueOf(result)
	var lists []reflect.Value
	for _, f := range reflect.VisibleFields(v.Type()) {
		name, optional := strings.CutSuffix(f.Tag.Get("json"), ",omitempty")
		switch field := v.FieldByIndex(f.Index); {
		case f.Anonymous, optional && field.IsZero():
		case f.Type.Kind() == reflect.Slice:
			lists = append(lists, field)
		default:
			fmt.Fprintf(out, "%s\t%s\t%s\n", name, formatValue(field), f.Tag.Get("about"))
		}
	}
	if err := out.Flush(); err != nil {
		return err
	}
	for _, list := range lists {
		if err := writeList(w, list); err != nil {
			return err
		}
	}
	return nil
}

// writeList writes a line per element.
func writeList(w io.Writer, list reflect.Value) error {
	out := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fields := reflect.VisibleFields(list.Type().Elem())
	fmt.Fprintln(out)
	for _, f := range fields {
		fmt.Fprintf(out, "%s\t", f.Tag.Get("json"))
	}
	fmt.Fprintln(out)
	for i := range list.Len() {
		for _, f := range fields {
			fmt.Fprintf(out, "%s\t", formatValue(list.Index(i).FieldByIndex(f.Index)))
		}
		fmt.Fprintln(out)
	}
	return out.Flush()
}

func formatValue(v reflect.Value) string {
	if v.Kind() == reflect.Float64 {
		return strconv.FormatFloat(v.Float(), 'f', -1, 64)
	}
	return fmt.Sprint(v.Interface())
}

// round rounds v to the given decimal places. It returns 0 for NaN and infinity.
func round(v float64, digits int) float64 {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return 0 // JSON cannot represent these values
	}
	scale := math.Pow10(digits)
	return math.Round(v*scale) / scale
}

func perSecond(n int, took time.Duration) float64 { return float64(n) / took.Seconds() }

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[len(sorted)/2]
}

// percentile returns the p-th percentile of sorted samples, by the nearest-rank method.
func percentile(sorted []time.Duration, p int) time.Duration {
	return sorted[max((len(sorted)*p+99)/100, 1)-1]
}
