package mesh_test

import (
	"encoding/xml"
	"fmt"

	"jetmesh/mesh"
)

// For protobuf, pass proto.Marshal and proto.Unmarshal, and declare a Topic[*shopv1.Order].
func ExampleNewCodec() {
	type Invoice struct {
		Cents int `xml:"cents,attr"`
	}
	XML := mesh.NewCodec("application/xml", xml.Marshal, xml.Unmarshal)
	invoiced := mesh.Topic[Invoice]{Type: "order.invoiced", AggregateType: "order", Codec: XML}

	e := invoiced.New("O-1", Invoice{Cents: 1200})
	fmt.Println(e.ContentType, string(e.Payload), e.PayloadErr)
	fmt.Println(invoiced.Decode(e))
	// Output:
	// application/xml <Invoice cents="1200"></Invoice> <nil>
	// {1200} <nil>
}
