package command

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"time"
)

// remains is the document of a command that succeeded and was reduced, see [trimmer]. Programs of the first release read id and status, by
// which they know that it is done.
type remains struct {
	ID     string `json:"id"`
	Status string `json:"status"`
	Was    was    `json:"was"`
}

// was is what else is left, in this order. Names of fields would take a third of the room.
type was []string

const (
	wasConsumer = iota
	wasType
	wasAggregateType
	wasAggregateID
	wasCreated // in nanoseconds since 1970
	wasSettled // seconds later
	wasExpires // seconds after that
	wasDigest
	wasAll
)

func (c *Command) remains() ([]byte, error) {
	seconds := func(d time.Duration) string { return strconv.FormatInt(int64(d/time.Second), 10) }
	return json.Marshal(remains{c.ID, c.Status, was{
		wasConsumer: c.Consumer, wasType: c.Type, wasAggregateType: c.AggregateType, wasAggregateID: c.AggregateID,
		wasCreated: strconv.FormatInt(c.CreatedAt.UnixNano(), 10), wasSettled: seconds(c.SettledAt.Sub(c.CreatedAt)), wasExpires: seconds(c.ExpiresAt.Sub(c.SettledAt)),
		wasDigest: c.digest(),
	}})
}

// recall fills in a trimmed command from its remains. An untrimmed command is left unchanged.
func (w was) recall(c *Command) {
	if len(w) < wasAll {
		return
	}
	number := func(i int) int64 { n, _ := strconv.ParseInt(w[i], 10, 64); return n }
	c.Consumer, c.Type, c.AggregateType, c.AggregateID, c.Digest = w[wasConsumer], w[wasType], w[wasAggregateType], w[wasAggregateID], w[wasDigest]
	c.CreatedAt = time.Unix(0, number(wasCreated)).UTC()
	c.SettledAt = c.CreatedAt.Add(time.Duration(number(wasSettled)) * time.Second)
	c.UpdatedAt, c.ExpiresAt = c.SettledAt, c.SettledAt.Add(time.Duration(number(wasExpires))*time.Second)
}

// digest tells payloads apart, but does not resist deliberate collisions.
func (c *Command) digest() string {
	sum := sha256.Sum256(append([]byte(c.ContentType+"\x00"), c.Payload...))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}
