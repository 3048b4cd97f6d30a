package flowstate

import (
	"encoding/json"
	"errors"
	"fmt"
)

// ErrNewerData means that newer code has stored a flow's data.
var ErrNewerData = errors.New("newer code has stored the flow's data")

// ReadData converts a flow's data to the form of the definition's type. After an error f is unchanged.
func (d *Definition) ReadData(f *Flow) (err error) {
	data, blank := f.Data, f.Blank
	switch {
	case f.Erased:
		return nil
	case f.DataVersion > d.DataVersion:
		return fmt.Errorf("%w: it has version %d, and this process only %d: deploy the newer code", ErrNewerData, f.DataVersion, d.DataVersion)
	case d.DataVersion > 0:
		blank = nil
		data, err = d.Upgrade(f.DataVersion, data)
	case d.Read != nil:
		data, blank, err = d.Read(data, blank)
	}
	if err != nil {
		return err
	}
	f.Data = data
	f.Blank = blank
	f.DataVersion = d.DataVersion
	return nil
}

// readData is ReadData, and reports whether that worked. If not, it stalls the flow.
func (t *transition) readData() bool {
	if t.read {
		return true
	}
	switch err := t.def.ReadData(&t.Flow); {
	case errors.Is(err, ErrNewerData):
		t.stall(NewerData, err.Error())
	case err != nil:
		t.stall(DataChanged, err.Error())
	default:
		t.read = true
	}
	return t.read
}

// peekData returns the data in the form of the definition's type without changing the flow, or nil if that fails.
func (t *transition) peekData() json.RawMessage {
	f := t.Flow
	if t.def.ReadData(&f) != nil {
		return nil
	}
	return f.Data
}

func (t *transition) noteBlank() {
	if t.def.Blank != nil && t.def.DataVersion == 0 {
		t.Blank = t.def.Blank(t.Data, t.Blank)
	}
}
