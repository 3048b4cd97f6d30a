package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"

	"jetmesh/mesh"
)

// A key encrypts documents.
type key struct {
	aead        cipher.AEAD
	fingerprint string // says which key it is, and nothing about it: a key is random
}

// parseKey returns nil for no key.
func parseKey(text string) (*key, error) {
	if text = strings.TrimSpace(text); text == "" {
		return nil, nil
	}
	secret, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(secret) != 32 { // the error would show a part of it
		return nil, &mesh.FieldError{Field: "backupKey", Reason: "must be 32 random bytes in base64: `openssl rand -base64 32` makes a key"}
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(append([]byte("jetmesh backup key "), secret...))
	return &key{aead, hex.EncodeToString(sum[:8])}, nil
}

// place binds a ciphertext to its row, so that it cannot be decrypted in another row.
func place(bucket, key string) []byte { return []byte(bucket + " " + key) }

func (k *key) seal(bucket, key string, data []byte) []byte {
	return k.aead.Seal(nil, nil, data, place(bucket, key))
}

var (
	errNoKey    = errors.New("the copy is encrypted, and there is no key: give the admin server's key by --backup-key or JETMESH_BACKUP_KEY")
	errOtherKey = errors.New("the copy is encrypted with another key: give the admin server's key by --backup-key or JETMESH_BACKUP_KEY")
	errSpoilt   = errors.New("its encrypted copy was changed and cannot be read")
)

// open decrypts a row's document.
func (k *key) open(r *row) ([]byte, error) {
	switch {
	case k == nil:
		return nil, errNoKey
	case *r.sealedBy != k.fingerprint:
		return nil, errOtherKey
	}
	data, err := k.aead.Open(nil, nil, r.sealed, place(r.bucket, r.key))
	if err != nil {
		return nil, errSpoilt
	}
	return data, nil
}
