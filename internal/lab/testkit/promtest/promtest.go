package promtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Gather scrapes a collector once. The result's keys have the form name{label="value",…}, with labels sorted by name.
// A histogram's value is its number of observations.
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

// waitTimeout bounds each wait. It is generous, since only a failing test waits this long.
const waitTimeout = 100 * time.Second

// Await scrapes until the metrics have the wanted values, and returns that scrape.
func Await(tb testing.TB, c prometheus.Collector, want map[string]float64) map[string]float64 {
	tb.Helper()
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		got := Gather(tb, c)
		if hasValues(got, want) {
			return got
		}
		if time.Now().After(deadline) {
			Check(tb, got, want)
			tb.FailNow()
		}
	}
}

func hasValues(got, want map[string]float64) bool {
	for key, n := range want {
		if v, there := got[key]; !there || v != n {
			return false
		}
	}
	return true
}

// Check fails the test unless got has every value in want. Other metrics are ignored.
func Check(tb testing.TB, got, want map[string]float64) {
	tb.Helper()
	for key, n := range want {
		if v, there := got[key]; !there || v != n {
			tb.Errorf("%s is %v (told: %v), want %v", key, v, there, n)
		}
	}
}
