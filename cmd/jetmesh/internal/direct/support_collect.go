package direct

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Size limits for the support file.
const (
	maxSupportErrors       = 50 // errors listed for each of events, dead letters and commands
	maxSupportLogLines     = 200
	maxSupportLogBytes     = 32 << 20 // bytes read from the end of the log
	maxSupportMetricsBytes = 8 << 20
)

type lastError struct {
	Kind     string    `json:"kind"`
	At       time.Time `json:"at"`
	ID       string    `json:"id"`
	Consumer string    `json:"consumer"`
	Type     string    `json:"type"`
	Code     string    `json:"code"`
	Error    string    `json:"error"`
}

// A supportCollector fills a support file. If a section cannot be collected, it records why and continues.
type supportCollector struct {
	settings.Settings
	settingsErr error
	metricsURLs []string
	logPath     string
	fullErrors  bool
	timeout     time.Duration

	secrets secrets
	file    supportFile
}

func (c *supportCollector) collect(cmd *cobra.Command) {
	part := func(name string, collect func(context.Context) error) {
		ctx, cancel := context.WithTimeout(cmd.Context(), c.timeout)
		defer cancel()
		if err := collect(ctx); err != nil {
			c.file.NotCollected = append(c.file.NotCollected, c.secrets.mask(name+": "+err.Error()))
		}
	}
	part("some settings", func(context.Context) (err error) {
		c.secrets.collect(cmd)
		c.file.Settings, _, err = c.ListEffective(cmd)
		for _, other := range settings.CommandsOf(cmd.Root()) {
			c.secrets.collect(other)
		}
		if c.settingsErr != nil {
			return c.settingsErr
		}
		return err
	})
	c.file.Doctor = doctor.Run(cmd.Context(), doctorConfig(&c.Settings, c.timeout))
	for i, f := range c.file.Doctor.Findings {
		c.file.Doctor.Findings[i].Found = c.secrets.mask(f.Found)
	}
	part("failed events", c.failedEvents)
	part("dead letters and topics", c.fromNATS)
	part("failed commands", c.failedCommands)
	slices.SortStableFunc(c.file.LastErrors, func(a, b lastError) int { return b.At.Compare(a.At) })
	for _, url := range c.metricsSources() {
		part("metrics", func(ctx context.Context) error { return c.scrape(ctx, url) })
	}
	if c.logPath != "" {
		part("log", c.readLog)
	}
}

func (c *supportCollector) addError(e lastError) {
	e.Error = c.secrets.maskWithPaths(e.Error)
	if !c.fullErrors {
		e.Error = errorgroup.Pattern(e.Error) // handlers' errors may contain customer data
	}
	c.file.LastErrors = append(c.file.LastErrors, e)
}

func (c *supportCollector) failedEvents(ctx context.Context) error {
	conn, err := c.ConnectDB(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	page, err := operator.Schema(c.Schema).Find(ctx, conn, operator.Query{Statuses: []string{outbox.StatusFailed}, LatestFailed: true}, maxSupportErrors, "")
	for _, r := range page.Items {
		c.addError(lastError{"event", r.UpdatedAt, r.ID, r.Consumer, r.Type, r.ErrorCode, r.ErrorMessage})
	}
	return err
}

func (c *supportCollector) fromNATS(ctx context.Context) error {
	nc, err := c.ConnectNATS(ctx, zerolog.Nop())
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{Prefix: c.Prefix, Domain: c.NATS.Domain, Logger: zerolog.Nop()})
	if err != nil {
		return err
	}
	letters, _, err := engine.Of(m).DeadLetters.DeadLetters(ctx, meshtype.DeadFilter{}, maxSupportErrors, "")
	for _, d := range letters {
		c.addError(lastError{"dead letter of " + d.Subscription, d.DiedAt, d.ID, d.Consumer, d.Type, d.ErrorCode, d.ErrorMessage})
	}
	list, listErr := topics.Operator{Mesh: m}.List(ctx)
	if listErr == nil {
		c.file.Topics = &list
	}
	return cmp.Or(err, listErr)
}

func (c *supportCollector) failedCommands(ctx context.Context) error {
	api, err := remote.NewClient(&c.Settings, nil)
	if err != nil {
		return err
	}
	defer api.Close()
	page, err := api.ListCommands(ctx, client.ListCommandsParams{Status: "failed", Limit: maxSupportErrors})
	for _, r := range page.Items {
		c.addError(lastError{"command", r.UpdatedAt, r.Id, r.Consumer, r.CommandType, r.ErrorCode, r.ErrorMessage})
	}
	return err
}

// metricsSources returns the URLs to scrape: those of --metrics-url, else the --listen address of `jetmesh serve` if it
// is set, else the admin server.
func (c *supportCollector) metricsSources() []string {
	if len(c.metricsURLs) > 0 {
		return c.metricsURLs
	}
	for _, s := range c.file.Settings {
		if s.Name == "listen" && s.From != "default" && strings.Contains(s.Value, ":") {
			return []string{"http://" + s.Value + "/metrics"}
		}
	}
	return []string{strings.TrimSuffix(c.Admin.URL, "/") + "/metrics"}
}

func (c *supportCollector) scrape(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return fmt.Errorf("%w; give the address with --metrics-url", err)
	}
	defer response.Body.Close()
	name := settings.MaskURLs(url)
	if kind := response.Header.Get("Content-Type"); response.StatusCode != http.StatusOK || !strings.HasPrefix(kind, "text/plain") {
		return fmt.Errorf("%s answers %s (%s); give the address with --metrics-url", name, response.Status, kind)
	}
	body := &io.LimitedReader{R: response.Body, N: maxSupportMetricsBytes}
	lines := bufio.NewScanner(body)
	for lines.Scan() {
		if !strings.HasPrefix(lines.Text(), "#") {
			c.file.Metrics[name] = append(c.file.Metrics[name], lines.Text())
		}
	}
	if body.N == 0 {
		return fmt.Errorf("%s: all beyond the first %d MiB", name, maxSupportMetricsBytes>>20)
	}
	return lines.Err()
}

// warningLine matches warnings and errors in the JSON and text formats of zerolog and slog.
var warningLine = regexp.MustCompile(`(?i:level"?[:=]"?(warn|error|fatal|panic))|\b(WRN|ERR|FTL|WARN|ERROR)\b|\b(panic|jetmesh): `)

func (c *supportCollector) readLog(context.Context) error {
	f, err := os.Open(c.logPath)
	if err != nil {
		return err
	}
	defer f.Close()
	_, _ = f.Seek(-maxSupportLogBytes, io.SeekEnd) // Seek fails for a short file or a pipe, which are then read from the start
	var last []string
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if warningLine.Match(lines.Bytes()) {
			last = append(last[max(0, len(last)+1-maxSupportLogLines):], lines.Text())
		}
	}
	for _, line := range last {
		c.file.Log = append(c.file.Log, operate.Clip(c.logLine(line), 4096))
	}
	return lines.Err()
}

var (
	handlerLine = regexp.MustCompile(`\b(event_id|command_id|saga_id)"?[:=]`)
	errorField  = regexp.MustCompile(`\b((?:error|cause)(?:":|=))("(?:[^"\\]|\\.)*"|[^\s,}]+)`)
)

// logLine masks the secrets in a log line. Without --full-errors it also removes the values from a handler's error.
func (c *supportCollector) logLine(line string) string {
	line = c.secrets.maskWithPaths(line)
	if c.fullErrors || !handlerLine.MatchString(line) {
		return line
	}
	return errorField.ReplaceAllStringFunc(line, func(field string) string {
		parts := errorField.FindStringSubmatch(field)
		text, err := strconv.Unquote(parts[2])
		if err != nil {
			text = parts[2]
		}
		return parts[1] + strconv.Quote(errorgroup.Pattern(text))
	})
}
