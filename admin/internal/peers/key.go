package peers

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"errors"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

const keyBytes = 32

// A key seals the messages between a mesh's admin servers.
type key struct {
	Secret []byte `json:"secret"`
	aead   cipher.AEAD
}

// parseKey returns nil if data holds no key.
func parseKey(data []byte) *key {
	k := new(key)
	if json.Unmarshal(data, k) != nil || len(k.Secret) != keyBytes {
		return nil
	}
	block, err := aes.NewCipher(k.Secret)
	if err == nil {
		k.aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	if err != nil {
		return nil
	}
	return k
}

// ensureKey reads the mesh's key, and creates it if there is none. Deleting the key therefore replaces it.
func (p *Peers) ensureKey(ctx context.Context) error {
	for {
		data, revision, _, err := p.bucket.Get(ctx, secretKey)
		if err != nil {
			return err
		}
		if parseKey(data) == nil {
			secret := make([]byte, keyBytes)
			rand.Read(secret)
			data, _ = json.Marshal(key{Secret: secret})
			if _, err = p.bucket.Put(ctx, secretKey, data, revision, 0); errors.Is(err, mesh.ErrConflict) {
				continue
			} else if err != nil {
				return err
			}
		}
		p.key.Store(parseKey(data))
		return nil
	}
}

// Secret returns the random key that only the mesh's admin servers can read, or nil if NATS has not answered yet. It
// waits briefly for a server that has just started.
func (p *Peers) Secret(ctx context.Context) []byte {
	if p.key.Load() == nil {
		p.await(ctx, p.listening)
	}
	if k := p.key.Load(); k != nil {
		return k.Secret
	}
	return nil
}

// seal returns a message that opens only with the same subject and reply subject.
func (k *key) seal(subject, reply string, data []byte) *nats.Msg {
	return &nats.Msg{Subject: subject, Reply: reply, Data: k.aead.Seal(nil, nil, data, []byte(subject+" "+reply))}
}

func (k *key) open(msg *nats.Msg) (data []byte, ok bool) {
	data, err := k.aead.Open(nil, nil, msg.Data, []byte(msg.Subject+" "+msg.Reply))
	return data, err == nil
}
