package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A table is a Markdown table whose first row is its header.
type table [][]string

func (t *table) add(cells ...string) { *t = append(*t, cells) }

func (t table) String() string {
	var lines []string
	for _, cells := range t {
		lines = append(lines, strings.ReplaceAll("| "+strings.Join(cells, " | ")+" |", "  ", " "))
	}
	return strings.Join(slices.Insert(lines, 1, strings.Repeat("|---", len(t[0]))+"|"), "\n")
}

// whole rounds to an integer, with commas between thousands.
func whole(v float64) string {
	text := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// rough keeps three digits.
func rough(v float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'e', 2, 64), 64)
	return whole(rounded)
}

func tenths(v float64) string     { return fmt.Sprintf("%.1f", v) }
func hundredths(v float64) string { return fmt.Sprintf("%.2f", v) }

func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// spread returns the median with the range.
func spread(values []float64, format func(float64) string) string {
	switch len(values) {
	case 0:
		return ""
	case 1:
		return format(values[0])
	}
	return fmt.Sprintf("%s (%s–%s)", format(median(values)), format(slices.Min(values)), format(slices.Max(values)))
}

// mediansOf begins a caption.
func mediansOf(runs int) string {
	if runs == 1 {
		return "One run"
	}
	return fmt.Sprintf("Medians of %d runs", runs)
}

const beginMarker, endMarker = "<!-- measured: %s -->\n", "<!-- /measured -->"

// fill replaces the text between a block's markers.
func fill(page, name, text string) (string, error) {
	begin := fmt.Sprintf(beginMarker, name)
	before, rest, _ := strings.Cut(page, begin)
	old, after, found := strings.Cut(rest, endMarker)
	if !found || strings.Contains(old, "<!--") {
		return "", fmt.Errorf("add %s and %s where this block belongs", strings.TrimSpace(begin), endMarker)
	}
	return before + begin + "\n" + text + "\n\n" + endMarker + after, nil
}
