package settings

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"jetmesh/internal/text/input"
)

// The NATS options in this file reread their files for each connection, so a renewed certificate or credential needs no
// restart. Unlike the client's own options, they read through package input, as for every other text file.

func natsTLS(ca, cert, key string) (nats.Option, error) {
	var roots nats.RootCAsHandler
	var pair nats.TLSCertHandler
	if ca != "" {
		roots = func() (*x509.CertPool, error) { return readCertPool(ca) }
		if _, err := roots(); err != nil {
			return nil, fmt.Errorf("--nats-ca: %w", err)
		}
	}
	if cert != "" {
		pair = func() (tls.Certificate, error) { return readKeyPair(cert, key) }
		if _, err := pair(); err != nil {
			return nil, fmt.Errorf("--nats-cert, --nats-key: %w", err)
		}
	}
	return nats.ClientTLSConfig(pair, roots), nil
}

func readCertPool(path string) (*x509.CertPool, error) {
	text, err := input.ReadText(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(text)) {
		return nil, fmt.Errorf("there is no certificate in %s", path)
	}
	return pool, nil
}

func readKeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, certErr := input.ReadText(certPath)
	key, keyErr := input.ReadText(keyPath)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair([]byte(cert), []byte(key))
}

func natsNkey(path string) (nats.Option, error) {
	key, err := readSeed(path)
	if err != nil {
		return nil, err
	}
	defer key.Wipe()
	public, err := key.PublicKey()
	return nats.Nkey(public, signWith(path)), err
}

func natsCredentials(path string) nats.Option {
	return nats.UserJWT(func() (string, error) {
		text, err := input.ReadText(path)
		if err != nil {
			return "", err
		}
		return nkeys.ParseDecoratedJWT([]byte(text))
	}, signWith(path))
}

func readSeed(path string) (nkeys.KeyPair, error) {
	text, err := input.ReadText(path)
	if err != nil {
		return nil, err
	}
	return nkeys.ParseDecoratedUserNKey([]byte(text))
}

func signWith(path string) nats.SignatureHandler {
	return func(nonce []byte) ([]byte, error) {
		key, err := readSeed(path)
		if err != nil {
			return nil, err
		}
		defer key.Wipe()
		return key.Sign(nonce)
	}
}
