package command

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"time"
)

// remains is the stored form of a succeeded command after a [trimmer] has reduced it. Processes of the first release
// read only its id and status, which tell them that the command is done.
type remains struct {
	ID     string `json:"id"`
	Status string `json:"status"`
	Was    was    `json:"was"`
}

// was holds a trimmed command's other fields by position. Field names would take a third of the space.
type was []string

const (
	wasConsumer = iota
	wasType
	wasAggregateType
	wasAggregateID
	wasCreated // nanoseconds since 1970
	wasSettled // seconds after creation
	wasExpires // seconds after settling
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

// recall fills in a trimmed command from these fields. It leaves an untrimmed command unchanged.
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

// digest returns a short hash of the content type and payload. It does not resist deliberate collisions.
func (c *Command) digest() string {
	sum := sha256.Sum256(append([]byte(c.ContentType+"\x00"), c.Payload...))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}
