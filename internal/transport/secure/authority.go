package secure

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base32"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// An automatically renewed certificate is valid for joinedLifetime, and is renewed once it is older than renewAfter.
// Its owner can therefore be offline for the difference between the two, about eleven months.
const (
	joinedLifetime = 365 * 24 * time.Hour
	renewAfter     = 30 * 24 * time.Hour
)

// renewsUnit is the organizational unit (OU) that marks a certificate as automatically renewed.
const renewsUnit = "lockstep renews"

// clusterPrefix precedes the cluster's id in an organizational unit (OU) of a certificate.
const clusterPrefix = "lockstep cluster="

// WorkerHost is the only host name in certificates with the role Worker. No real machine has this name, so a client can
// never mistake a worker for a coordinator. It also lets a worker change its address without a new certificate.
const WorkerHost = "worker.lockstep.invalid"

// Authority is a cluster's certificate authority (CA).
type Authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
}

// OpenAuthority loads the certificate authority from dir. The file ca.pem may contain several CA certificates, and the
// one that matches the private key is used.
func OpenAuthority(dir string) (*Authority, error) {
	certs, err := os.ReadFile(filepath.Join(dir, caCert))
	key, keyErr := os.ReadFile(filepath.Join(dir, caKey))
	if err = errors.Join(err, keyErr); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no certificate authority in %s. Copy the cluster's %s and %s there. If this is a new cluster, "+
			"create them with `lockstep certs` (%w)", dir, caCert, caKey, fs.ErrNotExist)
	} else if err != nil {
		return nil, fmt.Errorf("cannot read the certificate authority in %s: %w", dir, err)
	}
	for _, c := range Certificates(certs) {
		if pair, err := tls.X509KeyPair(EncodeCertificate(c), key); err == nil {
			return &Authority{c, pair.PrivateKey}, nil
		}
	}
	return nil, fmt.Errorf("cannot use the certificate authority in %s: %s is not the key of a certificate in %s", dir, caKey, caCert)
}

// Certificates returns the certificates in a PEM text.
func Certificates(text []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, c)
		}
	}
	return all
}

// EncodeCertificate returns the PEM encoding of a certificate.
func EncodeCertificate(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

// Fingerprint returns a short identifier for a certificate authority: the first 130 bits of the SHA-256 of its public
// key, in lower-case base32.
func Fingerprint(ca *x509.Certificate) string {
	sum := sha256.Sum256(ca.RawSubjectPublicKeyInfo)
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:26])
}

// Trusts reports whether the CA file contains a certificate with the given fingerprint.
func (c Config) Trusts(fingerprint string) bool {
	text, _ := os.ReadFile(c.CA) // Ignore the error: an unreadable file contains no trusted certificate.
	return slices.ContainsFunc(Certificates(text), func(ca *x509.Certificate) bool { return Fingerprint(ca) == fingerprint })
}

// Fingerprint returns the identifier that is derived from the CA's public key.
func (a *Authority) Fingerprint() string { return Fingerprint(a.cert) }

// Subject describes the owner of an automatically renewed certificate.
type Subject struct {
	Name string
	Role Role
	// Hosts lists the host names and IP addresses at which others reach the owner. It is used only for the role
	// Machine.
	Hosts []string
	Key   crypto.PublicKey
	// Cluster is the id of the cluster that a worker or user has joined. If it is empty, the certificate is valid in
	// all clusters that share the CA.
	Cluster string
}

// Sign creates a certificate for the subject, marked for automatic renewal. The certificate's lifetime is counted from
// the current time. The issue time is a separate parameter, because a renewed certificate keeps the issue time of the
// original (see [Authority.Renew]).
func (a *Authority) Sign(s Subject, issued, now time.Time) (*x509.Certificate, error) {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: s.Name, OrganizationalUnit: []string{renewsUnit}},
		NotBefore:   issued.Add(-backdateOf(a.cert.Subject)),
		NotAfter:    earlier(now.Add(joinedLifetime), a.cert.NotAfter),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	switch s.Role {
	case Machine:
		addHosts(template, s.Hosts)
	case Worker:
		template.DNSNames = []string{WorkerHost}
	default:
		template.ExtKeyUsage = template.ExtKeyUsage[:1]
	}
	if s.Role != Machine {
		template.Subject.OrganizationalUnit = append(template.Subject.OrganizationalUnit, rolePrefix+s.Role.String(), clusterPrefix+s.Cluster)
	}
	// CreateCertificate generates a random serial number.
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, s.Key, a.key)
	if err != nil {
		return nil, fmt.Errorf("cannot sign the certificate of %s: %w", s.Name, err)
	}
	return x509.ParseCertificate(der)
}

// Renews reports whether a certificate is marked for automatic renewal.
func Renews(c *x509.Certificate) bool {
	return slices.Contains(c.Subject.OrganizationalUnit, renewsUnit)
}

// ClusterOf returns the id of the cluster for which a certificate was issued, or "" if it is not tied to one. It
// returns "unnamed" for workers and users that joined under release 0.5 or older.
func ClusterOf(c *x509.Certificate) string {
	for _, unit := range c.Subject.OrganizationalUnit {
		if id, ok := strings.CutPrefix(unit, clusterPrefix); ok {
			return id
		}
	}
	if Renews(c) && CertifiedRole(c) != Machine {
		return "unnamed"
	}
	return ""
}

// Due reports whether an automatically renewed certificate should be renewed now, because it is old enough or was
// signed by a different CA.
func (a *Authority) Due(c *x509.Certificate, now time.Time) bool {
	old := c.NotAfter.Sub(now) < joinedLifetime-renewAfter && c.NotAfter.Before(a.cert.NotAfter)
	return old || c.CheckSignatureFrom(a.cert) != nil
}

// Renew issues a replacement for the certificate of a worker or user, or returns ErrRevoked. The replacement normally
// keeps the original's issue time. A revocation of the original therefore also covers the replacement, even if the
// caller does not know of that revocation yet.
func (a *Authority) Renew(c *x509.Certificate, revoked []Revocation, now time.Time) (*x509.Certificate, error) {
	issued := IssuedAt(c)
	for _, r := range revoked {
		if r.Covers(c) {
			return nil, ErrRevoked
		}
		// This revocation exempts the old certificate by serial number. The replacement gets a new serial number, so
		// date it after the revocation.
		if r.Name == c.Subject.CommonName && !issued.After(r.At) {
			issued = r.At.Truncate(time.Second).Add(time.Second)
		}
	}
	return a.Sign(Subject{Name: c.Subject.CommonName, Role: CertifiedRole(c), Key: c.PublicKey, Cluster: ClusterOf(c)}, issued, now)
}

// IssuedAt returns the issue time of a certificate, which determines whether a revocation covers it. A renewed
// certificate keeps the issue time of the original, unless a revocation has exempted the original by serial number.
func IssuedAt(c *x509.Certificate) time.Time { return c.NotBefore.Add(backdateOf(c.Issuer)) }

// backdateOf returns how far the given CA backdates the validity period of the certificates that it issues.
func backdateOf(authority pkix.Name) time.Duration {
	if authority.CommonName == caName {
		return backdate
	}
	return 0
}
