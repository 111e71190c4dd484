package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// certificates is a temporary certificate authority that issues the TLS certificates of a benchmark cluster.
type certificates struct {
	dir       string
	authority *secure.Authority
	machine   secure.Config // machine is the certificate of the coordinators, which the benchmark's client also uses.
}

func newCertificates(dir string) (c *certificates, err error) {
	c = &certificates{dir: dir, machine: secure.Files(dir, "machine")}
	if err := errors.Join(secure.GenerateCA(dir, time.Now()), secure.Issue(dir, "machine", nil, time.Now())); err != nil {
		return nil, err
	}
	c.authority, err = secure.OpenAuthority(dir)
	return c, err
}

// worker issues the kind of certificate that a worker gets when it joins with a token. It does not sync the files to
// disk.
func (c *certificates) worker(name string) (secure.Config, error) {
	files := secure.Files(c.dir, name)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return files, err
	}
	cert, err := c.authority.Sign(secure.Subject{Name: name, Role: secure.Worker, Key: key.Public()}, time.Now(), time.Now())
	if err != nil {
		return files, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return files, errors.Join(err, os.WriteFile(files.Cert, secure.EncodeCertificate(cert), 0o644),
		os.WriteFile(files.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
}
