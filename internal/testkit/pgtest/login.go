package pgtest

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
)

// cheapenLogin stores the user's password with one round of hashing instead of 4,096, which every client would repeat
// for each connection. The password is random, so further rounds would protect nothing.
func (a *admin) cheapenLogin() error {
	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	password, _ := a.server.User.Password()
	salt := rand.Text()
	salted := mac([]byte(password), salt+"\x00\x00\x00\x01") // the names are those of RFC 5802
	storedKey, serverKey := sha256.Sum256(mac(salted, "Client Key")), mac(salted, "Server Key")
	encode := base64.StdEncoding.EncodeToString
	return a.exec(fmt.Sprintf("alter role current_user password 'SCRAM-SHA-256$1:%s$%s:%s'", encode([]byte(salt)), encode(storedKey[:]), encode(serverKey)))
}
