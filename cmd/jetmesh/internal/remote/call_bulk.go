package remote

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

// maxDirectReplays is the most ids that are replayed one by one. More ids start a job on the admin server.
const maxDirectReplays = 100

// A verb holds the word forms of a bulk action, for messages.
type verb struct {
	infinitive, participle, noun string
	piped                        *verb // the API's words, if a pipe gets those
}

var (
	verbReplay   = verb{"replay", "replayed", "a replay", nil}
	verbResend   = verb{"resend", "resent", "resending", &verbReplay}
	verbSkip     = verb{"skip", "skipped", "skipping", nil}
	verbFail     = verb{"mark failed", "marked failed", "marking", nil}
	verbDispatch = verb{"mark handled", "marked handled", "marking", &verb{"mark dispatched", "marked dispatched", "marking", nil}}
	verbSucceed  = verb{"mark handled", "marked handled", "marking", &verb{"mark succeeded", "marked succeeded", "marking", nil}}
	verbDiscard  = verb{"remove", "removed", "removing", nil}
)

// bulkFlags are the flags of bulk actions.
type bulkFlags struct {
	yes, dryRun, detach bool
	allOutboxes         bool
	leaveOutOvertaken   bool
	perSecond           int
}

func (b *bulkFlags) register(cmd *cobra.Command, v verb) {
	flags := cmd.Flags()
	flags.BoolVar(&b.yes, "yes", false, "do not ask for confirmation")
	flags.BoolVar(&b.dryRun, "dry-run", false, "show how many would be "+v.participle+" and which would be refused; change nothing")
	flags.BoolVar(&b.detach, "detach", false, "print the job's id and do not wait for the job")
	flags.IntVar(&b.perSecond, "per-second", 0, "maximum records per second (default: no limit)")
	settings.CommandLineOnly(cmd, "yes", "dry-run", "detach", "per-second")
}

// registerAllOutboxes adds the flag of an action on rows, which each outbox has its own of.
func (b *bulkFlags) registerAllOutboxes(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&b.allOutboxes, "all-outboxes", false, "act on the matching events of every outbox, with a job in each")
	settings.CommandLineOnly(cmd, "all-outboxes")
}

// A batch holds the two requests of a bulk action: its preview and the start of its job.
type batch struct {
	preview func(context.Context) (client.BatchPreview, error)
	// start starts the job. If preview is not empty, the job covers exactly the previewed records.
	start       func(ctx context.Context, key, preview string) (client.Job, error)
	repeatFlags string // what a repeat of the command needs besides, such as absolute times in place of durations
	foundIDs    bool   // the ids come from a list, which may differ when the command is repeated

	requestCopies func(ctx context.Context, cursor string) (client.BatchPreview, error) // see [adminCall.awaitCopies]
	needsCopies   bool

	leaveOutOvertaken func() // changes both requests; only for replays of events and dead letters

	// startsEmpty reports whether to start a job even if nothing matches, because only a job ends an endpoint's report
	// of missed events. It may be nil.
	startsEmpty func(context.Context) bool
}

// startIfEmpty starts the job of a preview without records, if the action needs one. It prints nothing.
func (b *batch) startIfEmpty(ctx context.Context, preview *client.BatchPreview) error {
	if b.startsEmpty == nil || preview.Total > 0 || preview.Preview == "" || !b.startsEmpty(ctx) {
		return nil
	}
	_, err := operate.Call(ctx, func(ctx context.Context) (client.Job, error) { return b.start(ctx, "", preview.Preview) })
	return err
}

// runBatch previews a bulk action, asks for confirmation, starts the job and waits for it. keyGiven means that the user
// chose the idempotency key. A repeated request must then be identical, so it omits the preview's id.
func (c *adminCall) runBatch(k resource, v verb, b batch, bulk bulkFlags, key string, keyGiven bool) error {
	if v.piped != nil && !c.terminal() {
		v = *v.piped
	}
	if bulk.perSecond < 0 {
		return settings.NewUsageError(errors.New("--per-second must be 1 or more"))
	}
	if !bulk.yes && !bulk.dryRun && !c.canPrompt() {
		return settings.NewUsageError(fmt.Errorf("no terminal to confirm %s of many %ss: give --yes, or --dry-run to see how many", v.noun, k.noun))
	}
	if bulk.allOutboxes {
		return c.runBatchEverywhere(k, v, b, bulk, key, keyGiven)
	}
	missing, err := c.awaitCopies(&b, bulk)
	if err != nil {
		return err
	}
	previewID := ""
	if bulk.dryRun || !bulk.yes {
		preview, err := operate.Call(c.ctx, b.preview)
		if err != nil {
			return err
		}
		c.hintAtLeftOut(preview.Value.OtherOutboxes)
		missing.replace(&preview.Value.WithoutCopy, &preview.Value.Warning)
		c.hintAtMissingCopies(preview.Value.WithoutCopy, preview.Value.Warning)
		c.printNotes("", preview.Value.Notes)
		c.hintAtPostponed(&preview.Value)
		if preview.Value.Incomplete {
			c.printHint("The count is incomplete: some %ss cannot be reached now.", k.noun)
		}
		if bulk.dryRun {
			return c.printPreview(k, v, preview)
		}
		if preview.Value.Count == 0 {
			if err := b.startIfEmpty(c.ctx, &preview.Value); err != nil {
				return err
			}
			return cmp.Or(c.reportEmptyBatch(k, v, preview), incompleteError(k, preview.Value.Incomplete, "try again later"), missing.err())
		}
		if err := c.confirmBatch(batchQuestion(k, v, preview.Value), k, &b, preview.Value.Overtaken); err != nil {
			return err
		}
		if !keyGiven {
			previewID = preview.Value.Preview
		}
	}
	repeat := "the same command with " + b.repeatFlags + "--idempotency-key " + key
	started, err := operate.Call(c.ctx, func(ctx context.Context) (client.Job, error) {
		return b.start(ctx, key, previewID)
	})
	if err != nil {
		if e := operate.AsProblem(err, false); e.Exit == operate.ExitInterrupted || e.Exit == operate.ExitUnreachable {
			e.Detail += "; the job may have been started"
			if previewID != "" || b.foundIDs {
				return operate.WithAdvice("jetmesh jobs ls shows it.", e)
			}
			return operate.WithAdvice("jetmesh jobs ls shows it; "+repeat+" is safe to repeat.", e)
		}
		return err
	}
	c.remarkOnLeftOut(started.Value.OtherOutboxes) // only the response to the start has these fields
	if started.Value.Incomplete {
		c.remark("incomplete", true)
	}
	if notes := started.Value.Notes; len(notes) > 0 {
		c.remark("notes", notes)
	}
	missing.replace(&started.Value.WithoutCopy, &started.Value.Warning)
	if n := started.Value.WithoutCopy; n > 0 {
		c.remark("withoutCopy", n)
	}
	if warning := started.Value.Warning; warning != "" {
		c.remark("warning", warning)
	}
	if bulk.yes {
		defer c.hintAtLeftOut(started.Value.OtherOutboxes)
		defer c.printNotes("", started.Value.Notes)
		defer c.hintAtMissingCopies(started.Value.WithoutCopy, started.Value.Warning)
	}
	switch {
	case !bulk.detach:
		err = c.waitForJob(started.Value.Id, started.Value.OtherJobs...)
	case c.json:
		err = c.printWithWarning(started.Body)
	default:
		_, err = fmt.Fprintln(c.out, operate.Printable(started.Value.Id))
	}
	return cmp.Or(err, incompleteError(k, started.Value.Incomplete, "within a day, "+repeat+" sends only the rest"), missing.err())
}

// incompleteError returns the error for an action in which an outbox did not do its part, or nil.
func incompleteError(k resource, incomplete bool, remedy string) error {
	if !incomplete {
		return nil
	}
	return operate.Partial(fmt.Sprintf("incomplete: some %ss cannot be reached now; %s", k.noun, remedy))
}

func (c *adminCall) printPreview(k resource, v verb, preview operate.Answer[client.BatchPreview]) error {
	if c.json {
		return c.printWithWarning(preview.Body)
	}
	fmt.Fprintf(c.out, "%s would be %s, %s refused\n", quantity.Grouped(preview.Value.Count, k.noun), v.participle, quantity.Number(preview.Value.RefusedCount))
	printOvertaken(c.out, k, preview.Value.Overtaken, overtakenFlagHint)
	return c.printPreviewRefusals(&preview.Value)
}

func (c *adminCall) printPreviewRefusals(p *client.BatchPreview) error {
	if p.Examined < p.Total {
		c.printHint("Only the oldest %s were checked: more may be refused.", quantity.Number(p.Examined))
	}
	return c.printRefused(p.Refused)
}

// reportEmptyBatch handles a preview with no eligible records. It returns an error if records matched but all would be
// refused.
func (c *adminCall) reportEmptyBatch(k resource, v verb, preview operate.Answer[client.BatchPreview]) (err error) {
	switch {
	case c.json:
		err = c.printWithWarning(preview.Body)
	case len(preview.Value.Refused) == 0:
		c.printHint("There are no %ss to %s.", k.noun, v.infinitive)
	default:
		err = c.printRefused(preview.Value.Refused)
	}
	return cmp.Or(err, allRefused(k, v, preview.Value.RefusedCount))
}

// reportNothingFound is reportEmptyBatch without a request.
func (c *adminCall) reportNothingFound(k resource, v verb) error {
	body, err := json.Marshal(client.BatchPreview{Refused: []client.Refusal{}})
	return cmp.Or(err, c.reportEmptyBatch(k, v, operate.Answer[client.BatchPreview]{Body: body}))
}

// allRefused returns the error for an action that refuses all of n records, or nil if there are none.
func allRefused(k resource, v verb, n int) error {
	if n == 0 {
		return nil
	}
	return operate.Failed(fmt.Sprintf("none of %s can be %s", quantity.Grouped(n, k.noun), v.participle), operate.ExitConflict)
}

func (c *adminCall) printRefused(refused []client.Refusal) error {
	if len(refused) == 0 {
		return nil
	}
	table := operate.NewTable(c.out, "REFUSED", "STATUS", "CODE", "WHY")
	for _, r := range refused {
		table.Row(r.Id, groupStateCell(r.Status), r.Code, r.Detail)
	}
	return table.Flush()
}

func batchQuestion(k resource, v verb, preview client.BatchPreview) string {
	text := strings.ToUpper(v.infinitive[:1]) + v.infinitive[1:] + " " + quantity.Grouped(preview.Count, k.noun)
	if n := preview.RefusedCount; n > 0 {
		text += fmt.Sprintf(" (%s more will be refused)", quantity.Number(n))
	}
	return text + "?"
}

// canPrompt reports whether stdin is a terminal, so that the command can ask for confirmation.
func (c *adminCall) canPrompt() bool {
	f, ok := c.cmd.InOrStdin().(*os.File)
	return ok && isTerminal(f)
}

// confirm asks a yes-or-no question, and returns an error unless the answer is yes.
func (c *adminCall) confirm(question string) error {
	_, err := c.ask(question+" [y/N]", "y", "yes")
	return err
}

// ask returns the answer in lower case, or an error unless it is one of those that go ahead. Ctrl-C interrupts it.
func (c *adminCall) ask(prompt string, goAhead ...string) (string, error) {
	fmt.Fprint(c.errs, prompt, " ")
	type line struct {
		text string
		err  error
	}
	answers := make(chan line, 1)
	in := c.cmd.InOrStdin()
	go func() { // may run until the process exits: a terminal read cannot be cancelled
		text, err := bufio.NewReader(in).ReadString('\n')
		answers <- line{text, err}
	}()
	select {
	case <-c.ctx.Done():
		fmt.Fprintln(c.errs)
		return "", operate.Interrupted("interrupted, nothing was changed")
	case answer := <-answers:
		word := strings.ToLower(strings.TrimSpace(answer.text))
		switch {
		case slices.Contains(goAhead, word):
			return word, nil
		case word == "" && errors.Is(answer.err, io.EOF):
			return "", settings.NewUsageError(errors.New("no answer on stdin: give --yes"))
		}
		return "", operate.Failed("not confirmed, nothing was changed", operate.ExitFailed)
	}
}

// followJob shows a job's progress until it ends.
func (c *adminCall) followJob(id string) (operate.Answer[client.Job], error) {
	onTerminal, errs := operate.IsTerminal(c.errs), c.errs
	if c.json && !onTerminal {
		errs = io.Discard // with -o json, stderr carries only JSON errors
	}
	progress := operate.NewProgress(errs, onTerminal)
	job, err := operate.Call(c.ctx, func(ctx context.Context) (client.Job, error) { return c.Wait(ctx, id, progress.Show) })
	progress.End()
	if err != nil {
		err = operate.WithTarget("job "+id, err)
		if e := operate.AsProblem(err, false); e.Exit == operate.ExitInterrupted || e.Exit == operate.ExitUnreachable {
			e.Advice = strings.TrimSpace(e.Advice + fmt.Sprintf(" jetmesh jobs wait %s follows it, jetmesh jobs cancel %s cancels it.", id, id))
			return job, e
		}
		return job, err
	}
	return c.awaitOutcomes(job), nil
}

// followJobs follows a job and its parts in other outboxes. It returns the job with the counts of all.
func (c *adminCall) followJobs(id string, others []string) (operate.Answer[client.Job], error) {
	job, err := c.followJob(id)
	if err != nil || len(others) == 0 {
		return job, err
	}
	sum := &job.Value
	sum.OtherJobs = others
	for _, other := range others {
		part, err := c.followJob(other)
		if err != nil {
			return job, err
		}
		sum.Total += part.Value.Total
		sum.Done += part.Value.Done
		sum.Pending += part.Value.Pending
		sum.FailedAgain += part.Value.FailedAgain
		sum.FailedAgainTotal += part.Value.FailedAgainTotal
		sum.Replayed += part.Value.Replayed
		sum.AlreadyHandled += part.Value.AlreadyHandled
		sum.RefusedCount += part.Value.RefusedCount
		sum.Refused = append(sum.Refused, part.Value.Refused...)
		if part.Value.State != client.JobStateSucceeded {
			sum.State = part.Value.State
		}
	}
	job.Body, err = json.Marshal(sum)
	return job, err
}

// waitForJob follows a job and its parts in other outboxes, and prints the result.
func (c *adminCall) waitForJob(id string, others ...string) error {
	job, err := c.followJobs(id, others)
	if err != nil {
		return err
	}
	report := c.report(job.Value)
	if c.json {
		return cmp.Or(c.printJSON(job.Body), report.Err())
	}
	summary := fmt.Sprintf("job %s ended (%s): %s", report.Id, report.Outcome(), report.Counts())
	fmt.Fprintln(c.out, operate.Wrap(operate.Printable(summary), 2, operate.Width(c.out)))
	return cmp.Or(c.printJobRefusals(&report), report.Err())
}

func (c *adminCall) printJobRefusals(job *operate.JobReport) error {
	c.hintAtTakingBack(&job.Job)
	if job.FailedAgainTotal > 0 {
		c.printHint("jetmesh jobs failed %s lists those that failed again.", job.Id)
	}
	return c.printRefused(job.Refused)
}

// A bulkCommand describes a command that acts on records selected by ids or by a filter.
type bulkCommand struct {
	verb
	single      action // the same action for one record
	short, long string
	hasFilter   func() bool
	resolve     func(*adminCall) error // completes the filter; may be nil
	needsCopies func() bool            // whether the filter means published events that may have no copy yet; may be nil
	after       func(*adminCall)       // follows an action by filter that has succeeded; may be nil
	// find returns the ids for a filter that the API cannot select by, and nil for any other. It may be nil.
	find         func(*adminCall) ([]string, error)
	batch        func(*client.Client, bulkRequest) batch
	maxDirectIDs int // more ids than this start a job
}

// newBulkReplay returns the replay command for a resource.
func newBulkReplay(s *settings.Settings, k resource, m bulkCommand) *cobra.Command {
	m.verb = verbReplay
	m.maxDirectIDs = maxDirectReplays
	m.short = "Replay failed or skipped " + k.noun + "s, by id or by filter"
	m.long = `An exhausted record gets one more attempt, or all its attempts with --reset-attempts.
Up to 100 ids are replayed one by one; - reads ids from stdin, one per line. More ids, or a filter,
start a job on the admin server. The command shows the count and asks first; --yes skips the question
and is required without a terminal. Ctrl-C leaves the job running. --dry-run changes nothing.`
	if !k.numbered {
		m.long += "\n\nWithout --status a filter selects failing records; --status skipped replays skipped ones."
	}
	return newBulkCommand(s, k, m)
}

// newBulkMark returns a bulk command that skips, marks or discards records.
func newBulkMark(s *settings.Settings, k resource, m bulkCommand) *cobra.Command {
	m.maxDirectIDs = maxIDs
	m.short = m.single.short
	m.long = `Ids are processed one by one; - reads them from stdin, one per line. A filter starts a job on the
admin server. The command shows the count and asks first; --yes skips the question and is required
without a terminal. Ctrl-C leaves the job running. --dry-run changes nothing.`
	if !k.numbered {
		m.long += " Without --status a filter\nselects failing records; --status waiting selects those that have not run yet."
	}
	return newBulkCommand(s, k, m)
}

func newBulkCommand(s *settings.Settings, k resource, m bulkCommand) *cobra.Command {
	var bulk bulkFlags
	cmd := &cobra.Command{Use: m.single.name + " (" + k.id + "... | filter)", Short: m.short, Long: m.short + ".\n\n" + m.long}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		switch {
		case len(args) > 0 && m.hasFilter():
			return settings.NewUsageError(errors.New("give ids or a filter, not both"))
		case len(args) == 0 && !m.hasFilter():
			return settings.NewUsageError(fmt.Errorf("which %ss? Give ids, or a filter such as --subscriber", k.noun))
		}
		if m.resolve != nil {
			if err := m.resolve(c); err != nil {
				return err
			}
		}
		ids, err := k.ids(cmd, args)
		if err != nil {
			return err
		}
		if len(ids) > 0 && bulk.allOutboxes {
			return settings.NewUsageError(errors.New("--all-outboxes needs a filter: without it, ids that are processed one by one find their outbox"))
		}
		if len(ids) > 0 && len(ids) <= m.maxDirectIDs && !bulk.dryRun && !bulk.detach && !bulk.leaveOutOvertaken && bulk.perSecond == 0 {
			return c.runAction(k, ids, m.single)
		}
		flags := m.single.flags
		if flags.ifMatch != "" {
			return settings.NewUsageError(errors.New("--if-match applies to one record: give one id"))
		}
		keyGiven := flags.key != ""
		if err := flags.prepare(1); err != nil {
			return err
		}
		if len(args) == 0 && m.find != nil {
			if ids, err = m.find(c); err != nil {
				return err
			}
			if ids != nil && len(ids) == 0 {
				return c.reportNothingFound(k, m.verb)
			}
		}
		request := bulkRequest{actionFlags: &flags, ids: ids, perSecond: bulk.perSecond, leaveOutOvertaken: bulk.leaveOutOvertaken}
		b := m.batch(c.Client, request)
		b.foundIDs = len(args) == 0 && len(ids) > 0
		b.needsCopies = m.needsCopies != nil && m.needsCopies()
		err = c.runBatch(k, m.verb, b, bulk, flags.key, keyGiven)
		if err == nil && len(args) == 0 && m.after != nil {
			m.after(c)
		}
		return err
	})
	m.single.flags.register(cmd)
	bulk.register(cmd, m.verb)
	settings.CheckEmpty(cmd, "status", "subscriber", "subscription", "consumer", "type", "aggregate-type", "aggregate-id", "key", "trace-id", "error-text", "outbox")
	if k == eventResource {
		bulk.registerAllOutboxes(cmd)
	}
	if m.verb == verbReplay && (k == eventResource || k == deadLetterResource) {
		bulk.registerLeaveOutOvertaken(cmd)
	}
	return cmd
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
