// Package encryptedfield encrypts one field of an event with a codec. The payload names its key, so keys can be rotated.
package encryptedfield

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"jetmesh/mesh"
)

// A Customer is what publishers and handlers see.
type Customer struct{ ID, IBAN string }

// sealed is what Postgres, NATS and the console see. IBAN is an object, so that a reader of plain text fails.
type sealed struct {
	ID   string `json:"id"`
	IBAN secret `json:"iban"`
}

type secret struct {
	KeyID      string `json:"keyId"`
	Ciphertext []byte `json:"ciphertext"`
}

// A KeyStore has keys of 32 bytes. It must be safe for concurrent use, and should cache them.
type KeyStore interface {
	Current() (id string) // the key for new events
	Key(ctx context.Context, id string) ([]byte, error)
}

// ErrNoKey is a KeyStore's answer for a key that it does not have.
var ErrNoKey = errors.New("no such key")

// CustomerRegistered returns the topic for services that have the keys.
func CustomerRegistered(keys KeyStore) mesh.Topic[Customer] {
	c := codec{keys}
	return mesh.Topic[Customer]{Type: "customer.registered", AggregateType: "customer",
		Codec: mesh.NewCodec("application/json", c.seal, c.open)}
}

type codec struct{ keys KeyStore }

// seal binds the ciphertext to the customer's id, so that it opens in no other customer's event.
func (c codec) seal(from *Customer) ([]byte, error) {
	keyID := c.keys.Current()
	aead, err := c.cipher(keyID)
	if err != nil {
		return nil, err
	}
	return json.Marshal(sealed{from.ID, secret{keyID, aead.Seal(nil, nil, []byte(from.IBAN), []byte(from.ID))}})
}

func (c codec) open(payload []byte, into *Customer) error {
	var s sealed
	if err := json.Unmarshal(payload, &s); err != nil {
		return err
	}
	aead, err := c.cipher(s.IBAN.KeyID)
	if errors.Is(err, ErrNoKey) {
		return err // exhausts the event
	}
	if err != nil {
		return mesh.RetryAfter(5*time.Second, err)
	}
	iban, err := aead.Open(nil, nil, s.IBAN.Ciphertext, []byte(s.ID))
	*into = Customer{s.ID, string(iban)}
	return err
}

func (c codec) cipher(keyID string) (cipher.AEAD, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // a codec gets no context
	defer cancel()
	key, err := c.keys.Key(ctx, keyID)
	if err != nil {
		return nil, fmt.Errorf("key %q: %w", keyID, err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
