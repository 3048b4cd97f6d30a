package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// A block is a generated passage of a page.
type block struct {
	page, name string
	parts      []string // that it shows
	text       func(*report) string
}

var blocks = []block{
	{manualPage, "cost", loadParts, (*report).cost},
	{manualPage, "disk", []string{"disk"}, (*report).disk},
	{manualPage, "workflows", workflowParts, (*report).workflows},
	{manualPage, "chart", []string{"chart"}, (*report).chart},
	{manualPage, "highest", []string{"highest"}, (*report).highestRates},
	{manualPage, "backlog", backlogParts, (*report).backlogs},
	{manualPage, "flood", []string{"flood"}, (*report).flood},
	{manualPage, "order", []string{"order"}, (*report).order},
	{sizingPage, "sizes", []string{"disk", "sizes"}, (*report).sizes},
	{sizingPage, "lean", []string{"lean"}, (*report).lean},
	{sizingPage, "small", []string{"disk", "sizes"}, (*report).smallInstallation},
	{sizingPage, "lz4", []string{"sizes"}, (*report).lz4},
	{sizingPage, "flow", []string{"steps", "stepsdisk"}, (*report).flowCost},
	{choosingPage, "flow", []string{"steps", "stepsdisk"}, (*report).flowCost},
	{readme, "summary", []string{"quiet", "busy", "large", "disk"}, (*report).summary},
}

// writePages writes the chart and each block whose parts have results. If a figure or a marker is missing, it writes nothing.
func writePages(all results) (err error) {
	r := &report{all, map[string]error{}}
	files := map[string]string{}
	replace := func(page, name, text string) error {
		if files[page] == "" {
			old, err := os.ReadFile(page)
			if err != nil {
				return err
			}
			files[page] = string(old)
		}
		if files[page], err = fill(files[page], name, text); err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
		return nil
	}
	errs := []error{replace(manualPage, "origin", all.machines())}
	for _, b := range blocks {
		if slices.ContainsFunc(b.parts, func(part string) bool { return all[part] == nil }) {
			logf("%s keeps its block %s, which needs PARTS=%s", b.page, b.name, strings.Join(b.parts, ","))
			continue
		}
		errs = append(errs, replace(b.page, b.name, b.text(r)+"\n\n"+all.commits(b.parts)))
	}
	if all["chart"] != nil {
		files[chartFile], err = r.drawChart()
		errs = append(errs, err)
	}
	if err := errors.Join(slices.AppendSeq(errs, maps.Values(r.errs))...); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return err
		}
		logf("wrote %s", name)
	}
	return nil
}
