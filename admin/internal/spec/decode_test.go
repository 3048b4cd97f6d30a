package spec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func FuzzDecodeAgreesWithTheStandardLibrary(f *testing.F) {
	for _, seed := range []string{
		` { "a" : [ 1 , -2 , true , false , null , "x\"\\" , { } , [ ] ] , "b\u0041":{"c":"],}:"}} `, `{"a":1,"a":2}`, `{"a":1.5}`, `7`, `"s"`, `{"a":`, `{} {}`, ` `, "[\t1\r\n]",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var c fieldErrors
		got, ok := decodeStrictly(&c, body, nil, nil)
		if ok != (len(c.fields) == 0) {
			t.Fatalf("%q: got %v with %v; want success exactly if there are no field errors", body, ok, c.fields)
		}
		var want any
		dec := json.NewDecoder(bytes.NewReader(body))
		dec.UseNumber()
		if err := dec.Decode(&want); ok && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("%q: got %#v, want %#v, %v", body, got, want, err)
		}
	})
}
