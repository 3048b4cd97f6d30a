package peers

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/nats-io/nats.go"
)

// A frame is its kind, its number in four bytes, and its data.
const (
	frameMore  = 'm' // a chunk; the sender waits for frameNext
	frameLast  = 'l' // the last chunk of a request or response
	frameNext  = 'n' // asks for the next chunk
	frameAbort = 'a' // ends the conversation early

	frameHeader = 5
	maxChunk    = 256 << 10
	// chunkTimeout bounds the wait for one frame. It exceeds the time that a server has for a request, and that an
	// HTTP client has for a part of an export.
	chunkTimeout = 40 * time.Second
)

var (
	errNoServer = errors.New("peers: no admin server listens")
	errAborted  = errors.New("peers: the other admin server has ended the transfer")
	errNoKey    = errors.New("peers: the key of the admin servers was not read yet")
)

// A conversation is one request and its response. The two sides take turns. It is not safe for concurrent use.
type conversation struct {
	p        *Peers
	key      *key
	own      string // the subject on which this side receives
	other    string
	mail     chan *nats.Msg
	sent     uint32
	received uint32

	chunk []byte // the unread part of the current chunk
	more  bool   // the other side waits to send another chunk
}

func (p *Peers) askSubject(source string) string {
	return p.cfg.Mesh.Names.AdminSubject("ask." + source)
}

func (p *Peers) ownSubject(conversation string) string {
	return p.cfg.Mesh.Names.AdminSubject("to." + p.process + "." + conversation)
}

func (p *Peers) converse(k *key, with string) *conversation {
	c := &conversation{p: p, key: k, own: p.ownSubject(rand.Text()), other: with, mail: make(chan *nats.Msg, 4)}
	p.conversations.Store(c.own, c)
	return c
}

// deliver passes a message to its conversation, unless that has ended.
func (p *Peers) deliver(msg *nats.Msg) {
	if c, ok := p.conversations.Load(msg.Subject); ok {
		select {
		case c.(*conversation).mail <- msg:
		default:
		}
	}
}

// close ends the conversation, and releases the other side if that waits to send.
func (c *conversation) close() {
	if c.more {
		c.more = false
		_ = c.send(frameAbort, nil) // without it the other side times out
	}
	c.p.conversations.Delete(c.own)
}

func (c *conversation) send(kind byte, data []byte) error {
	frame := append(binary.BigEndian.AppendUint32([]byte{kind}, c.sent), data...)
	c.sent++
	return c.p.cfg.Mesh.Conn().PublishMsg(c.key.seal(c.other, c.own, frame))
}

// accept takes a message if it is the other side's next frame.
func (c *conversation) accept(msg *nats.Msg) (kind byte, ok bool) {
	frame, ok := c.key.open(msg)
	if !ok || len(frame) < frameHeader || binary.BigEndian.Uint32(frame[1:]) != c.received {
		return 0, false
	}
	c.received++
	c.other = msg.Reply
	c.chunk = frame[frameHeader:]
	c.more = frame[0] == frameMore
	return frame[0], true
}

// receive waits for the other side's next frame.
func (c *conversation) receive(ctx context.Context) (kind byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		case msg := <-c.mail:
			if noResponders(msg) {
				if c.received > 0 { // the other process has stopped
					return 0, errAborted
				}
				return 0, errNoServer
			}
			if kind, ok := c.accept(msg); ok && kind == frameAbort {
				return 0, errAborted
			} else if ok {
				return kind, nil
			}
		}
	}
}

func noResponders(msg *nats.Msg) bool { return len(msg.Data) == 0 && msg.Header.Get("Status") == "503" }

// write sends a line of JSON and a body. It returns early, without an error, if the other side responds before it has
// read everything.
func (c *conversation) write(ctx context.Context, head any, body io.Reader) (responded bool, err error) {
	line, err := json.Marshal(head)
	if err != nil {
		return false, err
	}
	size := maxChunk
	if limit := int(c.p.cfg.Mesh.Conn().MaxPayload()); limit > 0 {
		size = min(size, limit/2)
	}
	from := io.MultiReader(bytes.NewReader(append(line, '\n')), body)
	var chunk bytes.Buffer
	for {
		chunk.Reset()
		switch err := fill(&chunk, from, size); {
		case err == io.EOF:
			return false, c.send(frameLast, chunk.Bytes())
		case err != nil:
			return false, errors.Join(err, c.send(frameAbort, nil))
		}
		if err := c.send(frameMore, chunk.Bytes()); err != nil {
			return false, err
		}
		if kind, err := c.receive(ctx); err != nil || kind != frameNext {
			return err == nil, err
		}
	}
}

// fill reads up to size bytes. It stops early if the reader is slow, as an export with a rare filter is.
func fill(chunk *bytes.Buffer, from io.Reader, size int) error {
	for began := time.Now(); chunk.Len() < size && time.Since(began) < time.Second; {
		chunk.Grow(4 << 10)
		room := chunk.AvailableBuffer()
		room = room[:min(cap(room), size-chunk.Len())]
		n, err := from.Read(room)
		chunk.Write(room[:n])
		if err != nil {
			return err
		}
	}
	return nil
}

// A chunkReader reads what the other side writes, from the current chunk on.
type chunkReader struct {
	c   *conversation
	ctx context.Context
	err error
}

// Read implements [io.Reader].
func (r *chunkReader) Read(p []byte) (int, error) {
	c := r.c
	for len(c.chunk) == 0 && r.err == nil {
		if !c.more {
			return 0, io.EOF
		}
		r.err = c.send(frameNext, nil)
		if r.err == nil {
			_, r.err = c.receive(r.ctx)
		}
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, c.chunk)
	c.chunk = c.chunk[n:]
	return n, nil
}

// readHead decodes the line of JSON that [conversation.write] sends first, and returns the body.
func (r *chunkReader) readHead(head any) (body io.Reader, err error) {
	buffered := bufio.NewReader(r)
	line, err := buffered.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	return buffered, json.Unmarshal(line, head)
}
