package trace

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
)

// A tree shows the latest maxTraces traces of an id. An outbox adds no further trace once it has found maxRecords.
const (
	maxTraces  = 10
	maxRecords = 1_000
)

var moreTraces = fmt.Sprintf("requests beyond the latest %d", maxTraces)

type treeRequest = handler.In[client.TraceTreeParams, handler.None]

// Tree returns the traces in which an id occurs, as far as this outbox knows them. If the id names an aggregate with its
// type, the answer has only the aggregate's id.
func (s *Handlers) Tree(ctx context.Context, r treeRequest) (handler.Out, error) {
	c := newCollector(ctx, s)
	var cancel context.CancelFunc
	c.natsCtx, cancel = s.Snapshots.OptionalNATS(ctx, s.Mesh)
	defer cancel()
	answer := client.TraceTree{Id: r.Id}
	for _, as := range readingsOf(r.Id) {
		if err := c.findAnyField(ctx, as); err != nil {
			return handler.Out{}, err
		}
		if len(c.traces) == 0 {
			continue
		}
		if as.onlyAggregate() {
			answer.Id = as.id
		}
		break
	}
	c.markOwn()
	traces := latest(c.traces)
	if len(traces) > maxTraces {
		traces = traces[:maxTraces]
		c.markIncomplete(moreTraces)
	}
	for _, id := range r.Params.TraceId {
		if !slices.Contains(traces, id) {
			traces = append(traces, id)
		}
	}
	for i, id := range traces {
		if i > 0 && c.size() >= maxRecords {
			traces = traces[:i]
			c.markIncomplete(fmt.Sprintf("earlier requests, after %d records", maxRecords))
			break
		}
		if id == r.Id {
			continue // findAnyField has read it
		}
		if err := c.find(ctx, selector{traceID: id}); err != nil {
			return handler.Out{}, err
		}
	}
	c.markSequels()
	steps := slices.DeleteFunc(c.nodes(), func(n client.TraceNode) bool { return !slices.Contains(traces, n.TraceId) })
	if len(steps) == 0 {
		return handler.Out{}, nothingFound(r.Id, c.incomplete)
	}
	postponed, err := postponedAmong(ctx, s.Deps, slices.Collect(maps.Values(c.written)))
	if err := c.ignoreOutage(err, "postponements"); err != nil {
		return handler.Out{}, err
	}
	for i := range steps {
		n := &steps[i]
		n.Planned = n.Kind == client.TraceNodeHandler && !n.Tap && !n.OfCommand && postponed[n.RecordId]
	}
	answer.Nodes = narrow(arrangeByCause(steps), r.Params.TraceId)
	answer.Incomplete = slices.Compact(slices.Sorted(slices.Values(append(c.incomplete, c.withheld...))))
	return handler.Out{Body: answer}, nil
}

// latest returns the ids of traces, the latest first.
func latest(traces map[string]time.Time) (ids []string) {
	for id := range traces {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	slices.SortStableFunc(ids, func(a, b string) int { return traces[b].Compare(traces[a]) })
	return ids
}

func nothingFound(id string, unsearched []string) error {
	if len(unsearched) > 0 {
		unsearched = slices.Compact(slices.Sorted(slices.Values(unsearched)))
		return fmt.Errorf("%w: nothing was found, and these could not be searched: %s", problem.ErrUnavailable, strings.Join(unsearched, ", "))
	}
	return fmt.Errorf("%w: no event or command that the token may see has the id, key, aggregate id or trace id %.300q; %s", problem.ErrNotFound, id, searchAdvice)
}

// TreeInAllOutboxes joins the trees of all outboxes. An outbox cannot tell which of its events the id has caused through
// another outbox, so a second round asks for the traces that it has not given whole. A caller that names the traces needs
// only one round.
func (s *Handlers) TreeInAllOutboxes(ctx context.Context, r treeRequest) (handler.Out, error) {
	request := func(traces []string) peers.Request {
		return peers.Request{Path: "/trace/" + url.PathEscape(r.Id) + "/tree", Query: url.Values{"traceId": traces}}
	}
	answers, err := s.Peers.CallAll(ctx, request(r.Params.TraceId))
	if err != nil {
		return handler.Out{}, err
	}
	parts, found := make([]part, len(answers)), map[string]time.Time{}
	for i, a := range answers {
		parts[i].read(a)
	}
	literal := slices.ContainsFunc(parts, func(p part) bool { return p.has(r.Id) })
	for i := range parts {
		if literal && parts[i].tree.Id != r.Id { // the id as given wins over an aggregate in another outbox, too
			continue
		}
		for _, n := range parts[i].tree.Nodes {
			if n.At.After(found[n.TraceId]) {
				found[n.TraceId] = n.At
			}
		}
	}
	whole, traces := client.TraceTree{Id: r.Id}, latest(found)
	if len(traces) > maxTraces {
		traces = traces[:maxTraces]
		whole.Incomplete = []string{moreTraces}
	}
	var wg sync.WaitGroup
	for i := range parts {
		p := &parts[i]
		lacks := func(id string) bool {
			return id != r.Id && !slices.Contains(r.Params.TraceId, id) &&
				!slices.ContainsFunc(p.tree.Nodes, func(n client.TraceNode) bool { return n.Depth == 0 && n.TraceId == id && !n.Narrowed })
		}
		if p.asked.Answered && slices.ContainsFunc(traces, lacks) {
			wg.Go(func() { p.askAgain(ctx, s.Peers, request(traces)) })
		}
	}
	wg.Wait()
	var steps []client.TraceNode
	var unanswered []string
	lacking, withTree := map[string][]string{}, 0 // the outboxes that lack each part
	for i := range parts {
		p := &parts[i]
		whole.Asked = append(whole.Asked, p.asked)
		if !p.asked.Answered {
			unanswered = append(unanswered, "outbox "+p.asked.Name)
		}
		withTree += min(len(p.tree.Nodes), 1)
		for _, what := range p.tree.Incomplete {
			lacking[what] = append(lacking[what], p.asked.Name)
		}
		for _, n := range p.tree.Nodes {
			n.Own = n.Own && (!literal || p.tree.Id == r.Id)
			if !n.OfCommand { // commands belong to the mesh
				n.Outbox = p.asked.Name
			}
			if slices.Contains(traces, n.TraceId) {
				steps = append(steps, n)
			}
		}
	}
	if len(steps) == 0 {
		return handler.Out{}, nothingFound(r.Id, unanswered)
	}
	for what, outboxes := range lacking {
		if len(outboxes) < withTree && what != moreTraces {
			what += " (in " + strings.Join(outboxes, ", ") + ")"
		}
		whole.Incomplete = append(whole.Incomplete, what)
	}
	whole.Nodes = narrow(arrangeByCause(steps), r.Params.TraceId)
	whole.Incomplete = slices.Compact(slices.Sorted(slices.Values(append(whole.Incomplete, unanswered...))))
	return handler.Out{Body: whole}, nil
}

// A part is one outbox's contribution to a tree.
type part struct {
	asked client.OutboxAnswer
	tree  client.TraceTree
}

// read takes an outbox's answer. If the answer has no tree, the part keeps its earlier one.
func (p *part) read(a peers.Answer) {
	p.asked = a.Summary()
	if !p.asked.Answered || a.Status == http.StatusNotFound {
		return
	}
	var answer client.TraceTree
	if err := a.Decode(&answer); err != nil {
		p.fail(err)
		return
	}
	p.tree = answer
}

// has reports whether a record of the part has the id as given.
func (p *part) has(id string) bool {
	return slices.ContainsFunc(p.tree.Nodes, func(n client.TraceNode) bool { return n.Matches || n.AggregateId == id || n.TraceId == id })
}

func (p *part) askAgain(ctx context.Context, others *peers.Peers, r peers.Request) {
	ctx, cancel := context.WithTimeout(ctx, others.Timeout())
	defer cancel()
	if a, err := others.Call(ctx, p.asked.Name, r); err != nil {
		p.fail(err)
	} else {
		p.read(a)
	}
}

func (p *part) fail(err error) {
	p.asked.Answered = false
	p.asked.Reason = client.OutboxFailed
	p.asked.Detail = err.Error()
}
