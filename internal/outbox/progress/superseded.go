package progress

import (
	"context"
	"encoding/json"

	"jetmesh/internal/outbox/readmodel"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
)

const selectSuperseded = `
select asked.id::text from ` + ids + `, lateral (
	select from {{schema}}.outbox_attempt where event_id = asked.id and error_code = '' and error_message = $2 limit 1) a`

// discountSuperseded corrects the state of the copies that a reset has kept from their handler, which are settled like
// a success. Their published event waits for the copy of the new run. A copy that is asked for by its own id is skipped.
func discountSuperseded(ctx context.Context, db anydriver.Querier, schema store.Schema, events map[string]Event) error {
	var handled []string
	for _, e := range events {
		for _, c := range e.Consumers {
			if c.State == Handled && c.checkable {
				handled = append(handled, c.RowID)
			}
		}
	}
	if len(handled) == 0 {
		return nil
	}
	list, _ := json.Marshal(handled) // a list of strings always encodes
	superseded := map[string]bool{}
	err := db.Query(ctx, schema.SQL(selectSuperseded), []any{string(list), readmodel.Superseded}, func(scan anydriver.Scanner) error {
		var id string
		err := scan(&id)
		superseded[id] = true
		return err
	})
	for _, e := range events {
		for i, c := range e.Consumers {
			switch {
			case !superseded[c.RowID]:
			case e.Published:
				e.Consumers[i] = Consumer{Name: c.Name, State: Waiting, Late: c.Late}
			default:
				e.Consumers[i].State = Skipped
			}
		}
	}
	return err
}
