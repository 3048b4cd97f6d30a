package remote

import (
	"encoding/base64"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
	"jetmesh/mesh"
)

func newEventsReplace(s *settings.Settings) *cobra.Command {
	var n recordFlags
	var payload []byte
	var replacement client.EventDetail
	replace := action{flags: actionFlags{hasIfMatch: true},
		do: recordAction((*client.Client).ReplaceEvent, func(a *actionFlags) client.EventEdit {
			return client.EventEdit{Reason: a.reason, PayloadBase64: base64.StdEncoding.EncodeToString(payload), ContentType: n.contentType, IdempotencyKey: n.key}
		}),
		describe: func(_ *operate.Table, answer any) string {
			replacement = answer.(client.EventDetail)
			return "was replaced by " + replacement.Id
		}}
	cmd := &cobra.Command{Use: "replace ID --payload-file FILE --reason TEXT", Short: "Edit and replay: skip a failed event and write a corrected copy", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Edit and replay: skip a failed or skipped event, and write a copy with another payload in its place.

The copy keeps the subscriber, type, aggregate, headers and trace id. It follows all newer events, and taps get it too. A hidden field keeps its value if you leave it as "…". The original cannot be replayed afterwards.`}
	withAPI(s, cmd, func(c *adminCall, args []string) (err error) {
		switch payload, err = n.readPayload(cmd.InOrStdin()); {
		case err != nil:
			return settings.NewUsageError(err)
		case len(payload) == 0 || strings.TrimSpace(replace.flags.reason) == "":
			return settings.NewUsageError(errors.New("give --reason, and the new payload with --payload or --payload-file"))
		}
		err = c.runAction(eventResource, []string{input.ID(args[0])}, replace)
		if replacement.Headers[mesh.PublishedIDHeader] != "" {
			c.printHint("The log keeps the first payload: other subscribers get that one, and so does a rebuild.\nThe copy keeps its PublishedID: a partner that deduplicates by it may repeat its first answer.")
		}
		return err
	})
	replace.flags.register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&n.payload, "payload", "", "the new payload")
	flags.StringVar(&n.payloadFile, "payload-file", "", "file with the new payload, sent byte for byte; - for stdin")
	flags.StringVar(&n.contentType, "content-type", "", "content type of the new payload (default: the original's)")
	flags.StringVar(&n.key, "key", "", "idempotency key of the copy (default: the original's, with a suffix)")
	settings.CommandLineOnly(cmd, "payload", "payload-file", "content-type", "key")
	return cmd
}
