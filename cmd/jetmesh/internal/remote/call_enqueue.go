package remote

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"strings"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
)

const maxPayloadBytes = 64 << 20

// recordFlags holds the flags that describe an event or command to enqueue.
type recordFlags struct {
	consumer, recordType, aggregateType, aggregateID, key, traceID string
	contentType, payload, payloadFile                              string
	headerPairs                                                    []string
	maxRetries                                                     int
	requestKey                                                     string
	notBefore                                                      operate.TimeFlag

	headers map[string]string
	json    json.RawMessage
	base64  string
}

func (n *recordFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&n.consumer, "subscriber", "", "subscriber that handles the record (required)")
	flags.StringVar(&n.recordType, "type", "", "event or command type (required)")
	flags.StringVar(&n.aggregateType, "aggregate-type", "", "aggregate type")
	flags.StringVar(&n.aggregateID, "aggregate-id", "", "aggregate id")
	flags.StringVar(&n.key, "key", "", "idempotency key; if the key exists, nothing is written")
	flags.StringVar(&n.traceID, "trace-id", "", "trace id (default: a new id)")
	flags.IntVar(&n.maxRetries, "max-attempts", -1, "attempts, including the first (default: the handler's setting, or 10)")
	flags.Lookup("max-attempts").DefValue = "0" // the help text omits a default of "0"
	flags.StringArrayVar(&n.headerPairs, "header", nil, "a header, NAME=VALUE; may be repeated")
	flags.StringVar(&n.payload, "payload", "", "payload: JSON, unless --content-type is given")
	flags.StringVar(&n.payloadFile, "payload-file", "", "file with the payload, - for stdin")
	flags.StringVar(&n.contentType, "content-type", "", "content type of a payload that is not JSON")
	flags.StringVar(&n.requestKey, "idempotency-key", "", "a request repeated with this key takes effect once (default: a new key)")
	n.notBefore.Future = true
	flags.Var(&n.notBefore, "not-before", "schedule it: a time like 2026-01-31T08:00:00Z, or from now, 90m or 7d")
	settings.CommandLineOnly(cmd, "not-before", "subscriber", "type", "aggregate-type", "aggregate-id", "key", "trace-id", "max-attempts", "header", "payload", "payload-file", "content-type", "idempotency-key")
}

func (n *recordFlags) retries() *int {
	if n.maxRetries < 0 {
		return nil
	}
	return &n.maxRetries
}

// read parses the headers and loads the payload. It reports all errors together.
func (n *recordFlags) read(stdin io.Reader) error {
	var errs []error
	if n.consumer == "" || n.recordType == "" {
		errs = append(errs, errors.New("give --subscriber and --type"))
	}
	for _, pair := range n.headerPairs {
		name, value, err := cutHeader(pair)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if n.headers == nil {
			n.headers = map[string]string{}
		}
		n.headers[name] = value
	}
	payload, err := n.readPayload(stdin)
	if err == nil {
		err = n.setPayload(payload)
	}
	errs = append(errs, err)
	if err := errors.Join(errs...); err != nil {
		return settings.NewUsageError(err)
	}
	return nil
}

func (n *recordFlags) setPayload(payload []byte) error {
	plainJSON := n.contentType == "" || n.contentType == "application/json"
	media, _, _ := mime.ParseMediaType(n.contentType)
	if len(payload) == 0 && plainJSON {
		return errors.New("give the payload with --payload or --payload-file; use {} for an empty payload")
	}
	if len(payload) > 0 && (plainJSON || media == "application/json" || strings.HasSuffix(media, "+json")) {
		text, err := input.JSON(payload)
		switch {
		case err == nil && plainJSON:
			n.json = text
			return nil
		case err == nil:
			payload = text
		case plainJSON || !json.Valid(payload): // other JSON passes unchanged: its content type may name another charset
			return fmt.Errorf("the payload is not JSON: %w.\nFor another format, give its --content-type", err)
		}
	}
	n.base64 = base64.StdEncoding.EncodeToString(payload)
	return nil
}

func (n *recordFlags) readPayload(stdin io.Reader) (payload []byte, err error) {
	switch {
	case n.payloadFile == "":
		return []byte(n.payload), nil
	case n.payload != "":
		return nil, errors.New("give --payload or --payload-file, not both")
	case n.payloadFile == "-":
		payload, err = input.ReadAll(stdin, maxPayloadBytes)
	default:
		payload, err = input.ReadFile(n.payloadFile, maxPayloadBytes)
	}
	if err != nil {
		return nil, fmt.Errorf("--payload-file: %w", err)
	}
	return payload, nil
}

// newEnqueue returns the enqueue command for events or commands.
func newEnqueue(s *settings.Settings, noun string, send func(ctx context.Context, c *client.Client, key string, n *recordFlags) (enqueueResult, error)) *cobra.Command {
	var n recordFlags
	cmd := &cobra.Command{Use: "enqueue --subscriber S --type T", Short: "Write a new " + noun + " to be handled", Args: settings.CheckArgs(noArgsBesideHeaders),
		Long: "Write a new " + noun + ` to be handled.

If one with the same --key exists, that one is shown and nothing is written. If it has another subscriber, type, aggregate or tenant, the command fails.`}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		if err := n.read(cmd.InOrStdin()); err != nil {
			return err
		}
		key := cmp.Or(n.requestKey, uuid.NewString())
		return c.forEach("new "+noun, []string{n.recordType}, key, func(string) error {
			return c.enqueue(noun, func(ctx context.Context) (enqueueResult, error) { return send(ctx, c.Client, key, &n) })
		})
	})
	n.register(cmd)
	return cmd
}

// enqueueResult holds the fields common to the responses for new events and commands.
type enqueueResult struct {
	existing, differs bool
	id                string
	record            any
}

func (c *adminCall) enqueue(noun string, write func(context.Context) (enqueueResult, error)) error {
	answer, err := operate.Call(c.ctx, write)
	if err != nil {
		return err
	}
	if c.json {
		return operate.PrintJSON(c.out, answer.Body)
	}
	a := answer.Value
	existed := ""
	if a.existing {
		existed = " (it already existed)"
	}
	if _, err := fmt.Fprintf(c.out, "%s %s is %s%s\n", noun, operate.Printable(a.id), operate.Printable(c.describeRecord(a.record)), existed); err != nil {
		return err
	}
	if a.differs {
		c.printHint("The existing record has another payload: the key is already used for something else.")
	}
	return nil
}
