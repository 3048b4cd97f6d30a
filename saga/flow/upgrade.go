package flow

import (
	"encoding/json"
	"fmt"
)

// upgrade implements flowstate.Definition.Upgrade.
func (d Definition[S]) upgrade(from int, stored json.RawMessage) (data json.RawMessage, err error) {
	defer catch(&err)
	data = stored
	if from < d.Version {
		if d.Upgrade == nil {
			return nil, fmt.Errorf("the flow's data has version %d, and the definition %d: give it an Upgrade", from, d.Version)
		}
		upgraded, err := d.Upgrade(from, stored)
		if err == nil {
			data, err = json.Marshal(&upgraded)
		}
		if err != nil {
			return nil, fmt.Errorf("upgrade the flow's data from version %d: %w", from, err)
		}
	}
	if _, err := decodeData[S](data); err != nil {
		return nil, fmt.Errorf("%w: if its type has changed, raise the definition's Version", err)
	}
	return data, nil
}
