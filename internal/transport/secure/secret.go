package secure

import (
	"crypto/ed25519"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"time"
)

// secretRounds is the number of PBKDF2 iterations, which makes guessing a shared secret expensive. Anybody who can
// connect to a server sees its certificate, and could test guesses against that certificate offline.
const secretRounds = 200_000

// FromSecret creates the files for mutual TLS among machines that share only a secret. It writes them to a new folder
// below dir, and other users cannot enter that new folder. Every machine derives the same certificate authority from
// the secret, and then signs a certificate of its own, which is valid for the given hosts and for loopback. The secret
// itself is not stored.
//
// As with [Private], the certificate has no common name, so jobs have no owner. The clocks of the machines need not
// agree.
func FromSecret(dir, secret string, hosts []string, now time.Time) (Config, error) {
	seed, err := pbkdf2.Key(sha256.New, secret, []byte("lockstep authority from a secret"), secretRounds, ed25519.SeedSize)
	if err != nil {
		return Config{}, err
	}
	key := ed25519.NewKeyFromSeed(seed)

	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{"lockstep temporary authority"}},
		NotBefore:             now.Add(-caLifetime),
		NotAfter:              now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign,
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return Config{}, fmt.Errorf("cannot create the certificate authority: %w", err)
	}
	authority, err := x509.ParseCertificate(der)
	if err != nil {
		return Config{}, fmt.Errorf("cannot create the certificate authority: %w", err)
	}

	if dir, err = os.MkdirTemp(dir, "key-"); err != nil {
		return Config{}, err
	}
	c := Files(dir, "owner")
	if err := writePEM(c.CA, "CERTIFICATE", der, 0o644); err != nil {
		return Config{}, err
	}
	return c, sign(dir, "owner.pem", "owner-key.pem", temporaryCertificate(hosts, now), &Authority{authority, key})
}
