package command

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"time"

	"jetmesh/internal/tenant"
)

// trimmedDocument is the stored form of a succeeded command after a [trimmer] has reduced it. Its id and status
// have the same names as in a whole document.
type trimmedDocument struct {
	ID     string        `json:"id"`
	Status string        `json:"status"`
	Was    trimmedFields `json:"was"`
}

// trimmedFields holds a trimmed command's other fields by position. Field names would take a third of the space.
type trimmedFields []string

const (
	fieldConsumer = iota
	fieldType
	fieldAggregateType
	fieldAggregateID
	fieldCreated // creation time, in Unix nanoseconds
	fieldSettled // settling time, in seconds after creation
	fieldExpires // expiry time, in seconds after settling
	fieldDigest
	fieldTenant // absent without one
)

func (c *Command) encodeTrimmed() ([]byte, error) {
	seconds := func(d time.Duration) string { return strconv.FormatInt(int64(d/time.Second), 10) }
	was := trimmedFields{
		fieldConsumer: c.Consumer, fieldType: c.Type, fieldAggregateType: c.AggregateType, fieldAggregateID: c.AggregateID,
		fieldCreated: strconv.FormatInt(c.CreatedAt.UnixNano(), 10), fieldSettled: seconds(c.SettledAt.Sub(c.CreatedAt)), fieldExpires: seconds(c.ExpiresAt.Sub(c.SettledAt)),
		fieldDigest: c.digest(),
	}
	if name := tenant.Of(c.Headers); name != "" {
		was = append(was, name)
	}
	return json.Marshal(trimmedDocument{c.ID, c.Status, was})
}

// restore fills in a trimmed command from these fields. It leaves an untrimmed command unchanged.
func (w trimmedFields) restore(c *Command) {
	if len(w) <= fieldDigest {
		return
	}
	number := func(i int) int64 { n, _ := strconv.ParseInt(w[i], 10, 64); return n }
	c.Consumer = w[fieldConsumer]
	c.Type = w[fieldType]
	c.AggregateType = w[fieldAggregateType]
	c.AggregateID = w[fieldAggregateID]
	c.Digest = w[fieldDigest]
	if len(w) > fieldTenant {
		c.Headers = map[string]string{tenant.Header: w[fieldTenant]}
	}
	c.CreatedAt = time.Unix(0, number(fieldCreated)).UTC()
	c.SettledAt = c.CreatedAt.Add(time.Duration(number(fieldSettled)) * time.Second)
	c.UpdatedAt = c.SettledAt
	c.ExpiresAt = c.SettledAt.Add(time.Duration(number(fieldExpires)) * time.Second)
}

// digest returns a short hash of the content type and payload. It does not resist deliberate collisions.
func (c *Command) digest() string {
	sum := sha256.Sum256(append([]byte(c.ContentType+"\x00"), c.Payload...))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}
