// Package promtest reads a Prometheus collector's metrics in tests.
package promtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Gather is one scrape: values by name{label="value",…}, the labels in the order of their names. Of a histogram it is the
// number of observations.
func Gather(tb testing.TB, c prometheus.Collector) map[string]float64 {
	tb.Helper()
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(c)
	families, err := r.Gather()
	if err != nil {
		tb.Error(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
			}
			key := f.GetName()
			if len(labels) > 0 {
				key += "{" + strings.Join(labels, ",") + "}"
			}
			switch f.GetType() {
			case dto.MetricType_COUNTER:
				got[key] = m.GetCounter().GetValue()
			case dto.MetricType_GAUGE:
				got[key] = m.GetGauge().GetValue()
			default:
				got[key] = float64(m.GetHistogram().GetSampleCount())
			}
		}
	}
	return got
}

// patience bounds a wait. It is long because it only ever runs out in a test that fails.
const patience = 100 * time.Second

// Await scrapes until the metrics have the wanted values, and returns that scrape.
func Await(tb testing.TB, c prometheus.Collector, want map[string]float64) map[string]float64 {
	tb.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		got := Gather(tb, c)
		if holds(got, want) {
			return got
		}
		if time.Now().After(deadline) {
			Check(tb, got, want)
			tb.FailNow()
		}
	}
}

func holds(got, want map[string]float64) bool {
	for key, n := range want {
		if v, there := got[key]; !there || v != n {
			return false
		}
	}
	return true
}

// Check compares some of the values of a scrape.
func Check(tb testing.TB, got, want map[string]float64) {
	tb.Helper()
	for key, n := range want {
		if v, there := got[key]; !there || v != n {
			tb.Errorf("%s is %v (told: %v), want %v", key, v, there, n)
		}
	}
}
