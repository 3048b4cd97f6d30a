package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"

	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

// A key encrypts documents.
type key struct {
	aead        cipher.AEAD
	fingerprint string // identifies the key; a hash of random bytes reveals nothing
}

// parseKey decodes a base64 key. It returns nil if text is empty.
func parseKey(text string) (*key, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return nil, nil
	}
	secret, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(secret) != 32 { // do not wrap err: it could reveal part of the key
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

// associatedData binds a ciphertext to its row, so that it cannot be decrypted in another row.
func associatedData(bucket, key string) []byte { return []byte(bucket + " " + key) }

func (k *key) seal(bucket, key string, data []byte) []byte {
	return k.aead.Seal(nil, nil, data, associatedData(bucket, key))
}

var errCorrupt = errors.New("its encrypted copy was changed and cannot be read")

func keyError(problem string) error {
	return errors.New(problem + ": give the admin server's key " + setting.Name("as admin.Config.BackupKey or backup.Config.Key", "by --backup-key or JETMESH_BACKUP_KEY"))
}

// open decrypts a row's document.
func (k *key) open(r *row) ([]byte, error) {
	switch {
	case k == nil:
		return nil, keyError("the copy is encrypted, and there is no key")
	case *r.sealedBy != k.fingerprint:
		return nil, keyError("the copy is encrypted with another key")
	}
	data, err := k.aead.Open(nil, nil, r.sealed, associatedData(r.bucket, r.key))
	if err != nil {
		return nil, errCorrupt
	}
	return data, nil
}
