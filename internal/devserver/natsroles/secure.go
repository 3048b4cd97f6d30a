package natsroles

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nkeys"

	"jetmesh/mesh"
)

// Secure describes a NATS server that other machines connect to: connections use TLS, and each role logs in with an
// NKEY.
type Secure struct {
	Names mesh.Names
	Hosts []string // host names and IP addresses that clients connect to
	Port  int
	Store string // JetStream's store folder
}

// certValidity is how long the generated certificates are valid.
const certValidity = 10 * 365 * 24 * time.Hour

const secureConfig = `# A NATS server for a mesh, made by jetmesh topology server. Clients verify it by ca.pem, and prove who they are by an NKEY.
server_name: jetmesh
host: "0.0.0.0"
port: %d

tls {
  cert_file: %q
  key_file: %q
}

# Monitoring, without a password and therefore on loopback only. http://127.0.0.1:8222/healthz names a stream that
# refuses writes since the disk was full: free the disk, then restart NATS.
http: "127.0.0.1:8222"

# Payload and headers of an event together; the outbox refuses what is larger.
max_payload: 1MB

jetstream {
  store_dir: %q
  max_memory_store: 256MB
  # The mesh's streams reserve 9 GB of it at their default sizes.
  max_file_store: 10GB
}

`

// Write creates the folder dir with the server's nats.conf, its TLS certificate, and a key for each role.
func (s Secure) Write(dir string) error {
	if len(s.Hosts) == 0 {
		return errors.New("a host is needed: the name or address by which clients reach the server")
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err // never reuse a folder: its keys may be in use
	}
	write := func(name string, data []byte) error { return os.WriteFile(filepath.Join(dir, name), data, 0o600) }
	cert, key, ca, err := s.certificates()
	if err != nil {
		return err
	}
	public := map[mesh.Role]string{}
	errs := []error{write("ca.pem", ca), write("server.pem", cert), write("server-key.pem", key)}
	for _, role := range mesh.Roles() {
		pair, err := nkeys.CreateUser()
		if err != nil {
			return err
		}
		seed, seedErr := pair.Seed()
		public[role], err = pair.PublicKey()
		errs = append(errs, seedErr, err, write(s.Names.User(role)+".nk", append(seed, '\n')))
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	config := fmt.Sprintf(secureConfig, s.Port, in("server.pem"), in("server-key.pem"), s.Store) + KeyAuthorization(s.Names, public)
	return errors.Join(append(errs, write("nats.conf", []byte(config)))...)
}

// certificates generates the server's certificate and key, and the CA's certificate. The CA's key is discarded.
func (s Secure) certificates() (cert, key, ca []byte, err error) {
	now := time.Now()
	template := func(serial int64, name string) *x509.Certificate {
		return &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(certValidity)}
	}
	authority, server := template(1, "jetmesh"), template(2, s.Hosts[0])
	authority.IsCA = true
	authority.BasicConstraintsValid = true
	authority.KeyUsage = x509.KeyUsageCertSign
	server.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	server.KeyUsage = x509.KeyUsageDigitalSignature
	for _, host := range append(s.Hosts, "localhost", "127.0.0.1") {
		if ip := net.ParseIP(host); ip != nil {
			server.IPAddresses = append(server.IPAddresses, ip)
		} else {
			server.DNSNames = append(server.DNSNames, host)
		}
	}
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, nil, err
	}
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, nil, err
	}
	caDER, err := x509.CreateCertificate(rand.Reader, authority, authority, &signer.PublicKey, signer)
	if err != nil {
		return nil, nil, nil, err
	}
	certDER, err := x509.CreateCertificate(rand.Reader, server, authority, &own.PublicKey, signer)
	if err != nil {
		return nil, nil, nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(own)
	if err != nil {
		return nil, nil, nil, err
	}
	block := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	return block("CERTIFICATE", certDER), block("PRIVATE KEY", keyDER), block("CERTIFICATE", caDER), nil
}
