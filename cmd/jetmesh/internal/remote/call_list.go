package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

const maxPageSize = 200

// paging holds the pagination flags of a list command.
type paging struct {
	limit  int
	cursor string
	all    bool
}

func (p *paging) register(cmd *cobra.Command) {
	cmd.Flags().IntVar(&p.limit, "limit", 50, "records per page, 1 to 200")
	cmd.Flags().StringVar(&p.cursor, "cursor", "", "nextCursor of the previous page")
	cmd.Flags().BoolVar(&p.all, "all", false, "list all pages")
	settings.CommandLineOnly(cmd, "limit", "cursor", "all")
}

// A listing describes how to fetch and print a paginated list.
type listing[Row any] struct {
	plural string                                           // the records' name in messages, such as "events"
	fetch  func(ctx context.Context, p paging) (any, error) // requests one page; its result is ignored, because rows are decoded from the raw body
	header []string
	piped  []string         // the columns of piped output, if they differ from header
	shown  []operate.Column // the columns of a terminal
	row    func(Row) []any
	below  func(*adminCall) error // prints what follows the last row; may be nil

	sparse bool           // a page may be empty although records follow
	keep   func(Row) bool // selects what the API cannot; may be nil
}

// page holds the fields common to all pages of the API.
type page[Row any] struct {
	Items      []Row                 `json:"items"`
	NextCursor string                `json:"nextCursor"`
	Freshness  *client.Freshness     `json:"freshness"`
	Asked      []client.OutboxAnswer `json:"asked"`
}

// fetchPage fetches one page, and returns both the raw body and the decoded rows.
func fetchPage[Row any](c *adminCall, fetch func(context.Context, paging) (any, error), p paging) (body []byte, rows page[Row], err error) {
	answer, err := operate.Call(c.ctx, func(ctx context.Context) (any, error) { return fetch(ctx, p) })
	if err == nil {
		err = json.Unmarshal(answer.Body, &rows)
	}
	return answer.Body, rows, err
}

// nextPage is fetchPage with the records that l keeps, decoded as T. It passes over the empty pages of a sparse list.
func nextPage[T, Row any](c *adminCall, l listing[Row], p paging) (body []byte, rows page[T], err error) {
	for {
		body, rows, err = fetchPage[T](c, l.fetch, p)
		if err == nil && l.keep != nil {
			rows = page[T]{}
			if body, err = keepItems(body, l.keep); err == nil {
				err = json.Unmarshal(body, &rows)
			}
		}
		unanswered := slices.ContainsFunc(rows.Asked, func(o client.OutboxAnswer) bool { return !o.Answered })
		if err != nil || !l.sparse || len(rows.Items) > 0 || unanswered || rows.NextCursor == "" || rows.NextCursor == p.cursor {
			return body, rows, err
		}
		p.cursor = rows.NextCursor
	}
}

// keepItems removes items from the body of a page, and leaves the others as the server wrote them.
func keepItems[Row any](body []byte, keep func(Row) bool) (_ []byte, err error) {
	var fields map[string]json.RawMessage
	var raw page[json.RawMessage]
	var decoded page[Row]
	if err := errors.Join(json.Unmarshal(body, &fields), json.Unmarshal(body, &raw), json.Unmarshal(body, &decoded)); err != nil {
		return nil, err
	}
	kept := []json.RawMessage{}
	for i, row := range decoded.Items {
		if keep(row) {
			kept = append(kept, raw.Items[i])
		}
	}
	if fields["items"], err = json.Marshal(kept); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}

// run prints one page, or every page with --all. It holds only one page in memory at a time.
func (l listing[Row]) run(c *adminCall, p paging) error {
	if p.limit < 1 || p.limit > maxPageSize {
		return settings.NewUsageError(fmt.Errorf("--limit must be between 1 and 200, not %d", p.limit))
	}
	if c.json {
		return l.printJSON(c, p)
	}
	table, rows, warned := c.table(l.header...), 0, map[string]bool{}
	table.Piped(l.piped...)
	table.Terminal(l.shown...)
	for {
		_, page, err := nextPage[Row](c, l, p)
		if err != nil {
			return err
		}
		for _, row := range page.Items {
			c.setApartPostponed(&row)
			table.Row(l.row(row)...)
		}
		if err := table.Flush(); err != nil {
			return err
		}
		rows += len(page.Items)
		next := page.NextCursor
		if l.below != nil && (next == "" || !p.all) {
			if err := l.below(c); err != nil {
				return err
			}
		}
		if f := page.Freshness; f != nil && !f.Complete && (next == "" || !p.all) {
			c.printHint("The latest failure records could not be read; this is as of %s.", operate.Time(f.AsOf))
		}
		for _, o := range page.Asked {
			if !o.Answered && !warned[o.Name] {
				warned[o.Name] = true
				c.warnOfUnanswered([]client.OutboxAnswer{o})
			}
		}
		switch {
		case next == "":
			return nil
		case !p.all && c.terminal() && rows < p.limit:
			c.printHint("%s shown. There may be more: use --all.", quantity.Grouped(rows, "record"))
			return nil
		case !p.all && c.terminal(): // a cursor may fill several lines
			c.printHint("%s shown. For more, raise --limit, or use --all.", quantity.Grouped(rows, "record"))
			return nil
		case !p.all:
			c.printHint("%s shown. For more, use --cursor %s, or --all.", quantity.Grouped(rows, "record"), operate.Printable(next))
			return nil
		case next == p.cursor:
			return operate.Failed("the server's list of "+l.plural+" does not advance", operate.ExitFailed)
		}
		p.cursor = next
	}
}

// printJSON prints the API's page as JSON. With --all it merges the items of all pages, and each other field has its
// latest value.
func (l listing[Row]) printJSON(c *adminCall, p paging) error {
	fields := map[string]json.RawMessage{}
	for first := true; ; first = false {
		body, page, err := nextPage[json.RawMessage](c, l, p)
		if err != nil {
			return err
		}
		next := page.NextCursor
		missing := slices.IndexFunc(page.Asked, func(o client.OutboxAnswer) bool { return !o.Answered })
		switch {
		case missing >= 0 && p.all && !(first && next == ""): // the merged pages would not show it
			return operate.Unreachable("outbox " + page.Asked[missing].Name + " did not answer: " + page.Asked[missing].Detail)
		case first && (next == "" || !p.all):
			return c.printJSON(body)
		case next != "" && next == p.cursor:
			return operate.Failed("the server's list of "+l.plural+" does not advance", operate.ExitFailed)
		}
		if err := printItems(c.out, page.Items, first); err != nil {
			return err
		}
		if err := json.Unmarshal(body, &fields); err != nil {
			return err
		}
		if next == "" {
			return c.printListEnd(fields)
		}
		p.cursor = next
	}
}

// printListEnd closes the merged items, and prints the pages' other fields and the remarks.
func (c *adminCall) printListEnd(fields map[string]json.RawMessage) error {
	rest := map[string]any{}
	maps.Copy(rest, c.remarks)
	if c.warning != "" {
		rest["warning"] = c.warning
	}
	for name, value := range fields {
		if name != "items" && name != "nextCursor" {
			rest[name] = value
		}
	}
	if len(rest) == 0 {
		_, err := io.WriteString(c.out, "\n  ]\n}\n")
		return err
	}
	body, err := json.Marshal(rest)
	if err != nil {
		return err
	}
	text, err := operate.PrintableJSON(body, "")
	if err != nil {
		return err
	}
	_, err = io.WriteString(c.out, "\n  ],"+text[1:]+"\n")
	return err
}

func printItems(w io.Writer, items []json.RawMessage, first bool) error {
	if first {
		if _, err := io.WriteString(w, "{\n  \"items\": ["); err != nil {
			return err
		}
	}
	for _, item := range items {
		text, err := operate.PrintableJSON(item, "    ")
		if err != nil {
			return err
		}
		comma := ","
		if first {
			comma = ""
			first = false
		}
		if _, err := io.WriteString(w, comma+"\n    "+text); err != nil {
			return err
		}
	}
	return nil
}

// printOne fetches one response and prints it: as JSON with its ETag, or as a table that show fills.
func printOne[T any](c *adminCall, get func(context.Context) (T, error), show func(table *operate.Table, answer operate.Answer[T])) error {
	answer, err := operate.Call(c.ctx, get)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(answer.WithETag())
	}
	c.setApartPostponed(&answer.Value)
	table := c.table()
	show(table, answer)
	return table.Flush()
}
