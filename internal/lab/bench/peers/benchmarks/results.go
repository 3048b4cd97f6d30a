package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// results holds each part's latest record, by the part's name.
type results map[string]*record

type record struct {
	origin
	Args   []string        `json:"args"`
	Output json.RawMessage `json:"output"` // as life or peers printed it
}

func loadResults() (results, error) {
	all := results{}
	text, err := os.ReadFile(resultsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("read %s: %w: remove it, and measure again", resultsFile, err)
	}
	return all, nil
}

func (all results) save() error {
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(resultsFile), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(resultsFile+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(resultsFile+".new", resultsFile)
}

// figures are what life prints for a contender.
type figures struct {
	Name        string    `json:"name"`
	Rate        float64   `json:"per_s"`
	Seconds     float64   `json:"seconds"`
	Held        bool      `json:"held"`
	FailedRate  float64   `json:"failed_per_s"`
	P50         float64   `json:"p50_ms"`
	P99         float64   `json:"p99_ms"`
	CPU         float64   `json:"cpu_us"`
	PostgresCPU float64   `json:"postgres_cpu_us"`
	Inbox       float64   `json:"inbox_bytes"`
	Events      float64   `json:"events"`
	LibraryCPU  float64   `json:"library_cpu_us"`
	WAL         float64   `json:"wal_bytes"`
	Tables      float64   `json:"table_bytes"`
	Streams     float64   `json:"stream_bytes"`
	Runs        []figures `json:"runs"`
}

// A report reads results for the pages. It collects errors, so that tables need not check each figure.
type report struct {
	results
	errs map[string]error // the last of each part
}

func (r *report) lacks(part, what string) {
	r.errs[part] = fmt.Errorf("%s has no %s: run make benchmarks PARTS=%s", resultsFile, what, part)
}

// of returns a contender's figures in a part.
func (r *report) of(part, name string) figures {
	var all []figures
	err := json.Unmarshal(r.results[part].Output, &all)
	i := slices.IndexFunc(all, func(f figures) bool { return f.Name == name })
	if err != nil || i < 0 {
		r.lacks(part, "figures of "+name)
		return figures{}
	}
	return all[i]
}

// highest returns the figures of a contender's highest rate.
func (r *report) highest(part, name string) figures {
	f := r.of(part, name)
	if !f.Held {
		r.lacks(part, "rate that held for "+name)
	}
	return f
}

// backlog returns a peer's figures in each run of a part.
func (r *report) backlog(part, peer string) (list []figures) {
	var runs []map[string]figures
	err := json.Unmarshal(r.results[part].Output, &runs)
	for _, run := range runs {
		list = append(list, run[peer])
	}
	if err != nil || len(list) == 0 || slices.ContainsFunc(list, func(f figures) bool { return f.Rate == 0 }) {
		r.lacks(part, "rate of "+peer)
	}
	return list
}

// flag returns the value that a part was given for a flag.
func (r *report) flag(part, name string) string {
	args := r.results[part].Args
	i := slices.Index(args, name)
	if i < 0 || i+1 == len(args) {
		r.lacks(part, "flag "+name)
		return ""
	}
	return args[i+1]
}
