package doctor

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/sharedpayload"
)

// checkPayloads says whether the outbox keeps payloads once, and suggests that if it would save much. The suggestion is
// no warning, because nothing is wrong.
var checkPayloads = check{"outbox.payloads", func(ctx context.Context, e *examination) ([]Finding, error) {
	var mode sharedpayload.Mode
	var saving int64
	err := e.read(ctx, func(tx pgx.Tx) (err error) {
		if mode, err = sharedpayload.ReadMode(ctx, tx, e.Schema); err != nil || mode != sharedpayload.PerCopy {
			return err
		}
		saving, _ = sharedpayload.EstimateSaving(ctx, tx, e.Schema) // only a suggestion depends on it, and the user may lack a grant
		return nil
	})
	switch {
	case mode == sharedpayload.PerCopy && saving <= e.Saving:
		return nil, nil
	case err != nil:
		return nil, err
	case mode == sharedpayload.PerCopy:
		return []Finding{ok("handled copies take about %s for payloads that the topic log has too", formatBytes(saving)).fact("mode", mode).fact("savingBytes", saving).
			level(OK, "to keep each payload once, run `jetmesh outbox keep-payloads once`; read its --help first")}, nil
	case mode == sharedpayload.Returning:
		return []Finding{ok("some handled copies have yet to get their payloads back").fact("mode", mode).
			level(Warning, "unless it is still running, run `jetmesh outbox keep-payloads per-copy` again")}, nil
	}
	return []Finding{ok("published payloads are kept once, in the topic log").fact("mode", mode)}, nil
}}
