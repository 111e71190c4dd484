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

// Certificates that renew themselves are valid for joinedLifetime, and are renewed after renewAfter.
// So their owner may be away for the difference.
const (
	joinedLifetime = 365 * 24 * time.Hour
	renewAfter     = 30 * 24 * time.Hour
)

// renewsUnit marks the certificates that renew themselves, as an organizational unit.
const renewsUnit = "lockstep renews"

// clusterPrefix marks Subject.Cluster in a certificate, as an organizational unit.
const clusterPrefix = "lockstep cluster="

// WorkerHost is the only host name in the certificates of the role Worker. No machine has it, so no
// client takes such a worker for a coordinator, and a worker may change its address.
const WorkerHost = "worker.lockstep.invalid"

// Authority signs the certificates of a cluster.
type Authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
}

// OpenAuthority reads the authority in dir. Its ca.pem may also have the certificates of others.
func OpenAuthority(dir string) (*Authority, error) {
	certs, err := os.ReadFile(filepath.Join(dir, caCert))
	key, keyErr := os.ReadFile(filepath.Join(dir, caKey))
	if err = errors.Join(err, keyErr); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no authority in %s: copy the cluster's %s and %s there; only for a new cluster, create them with `lockstep certs`: %w", dir, caCert, caKey, fs.ErrNotExist)
	} else if err != nil {
		return nil, fmt.Errorf("authority in %s: %w", dir, err)
	}
	for _, c := range Certificates(certs) {
		if pair, err := tls.X509KeyPair(EncodeCertificate(c), key); err == nil {
			return &Authority{c, pair.PrivateKey}, nil
		}
	}
	return nil, fmt.Errorf("authority in %s: %s is not the key of a certificate in %s", dir, caKey, caCert)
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

// EncodeCertificate returns a certificate in PEM.
func EncodeCertificate(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

// Fingerprint names an authority by 130 bits of the SHA-256 of its public key, in lower-case base32.
func Fingerprint(ca *x509.Certificate) string {
	sum := sha256.Sum256(ca.RawSubjectPublicKeyInfo)
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:26])
}

// Trusts reports whether the file c.CA has the authority with this fingerprint.
func (c Config) Trusts(fingerprint string) bool {
	text, _ := os.ReadFile(c.CA) // a file that cannot be read has none
	return slices.ContainsFunc(Certificates(text), func(ca *x509.Certificate) bool { return Fingerprint(ca) == fingerprint })
}

// Fingerprint returns the Fingerprint of the authority.
func (a *Authority) Fingerprint() string { return Fingerprint(a.cert) }

// Subject describes the owner of a certificate that renews itself.
type Subject struct {
	Name  string
	Role  Role
	Hosts []string // at which others reach a Machine
	Key   crypto.PublicKey
	// Cluster is the id of the cluster that a worker or user has joined. Empty means all clusters of the authority.
	Cluster string
}

// Sign returns a certificate that renews itself. Revocations take it as issued at the time issued.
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
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, s.Key, a.key) // it draws a serial number
	if err != nil {
		return nil, fmt.Errorf("certificate of %s: %w", s.Name, err)
	}
	return x509.ParseCertificate(der)
}

// Renews reports whether a certificate is one that renews itself.
func Renews(c *x509.Certificate) bool {
	return slices.Contains(c.Subject.OrganizationalUnit, renewsUnit)
}

// ClusterOf returns Subject.Cluster of a certificate. That is "unnamed" for those who have joined under release 0.5 or older.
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

// Due reports whether a certificate that renews itself is old enough for that, or has another issuer.
func (a *Authority) Due(c *x509.Certificate, now time.Time) bool {
	old := c.NotAfter.Sub(now) < joinedLifetime-renewAfter && c.NotAfter.Before(a.cert.NotAfter)
	return old || c.CheckSignatureFrom(a.cert) != nil
}

// Renew returns the successor of the certificate of a worker or user, or ErrRevoked. The successor counts
// as issued when its predecessor was. So a revocation covers both, even one that is not yet among revoked.
func (a *Authority) Renew(c *x509.Certificate, revoked []Revocation, now time.Time) (*x509.Certificate, error) {
	issued := IssuedAt(c)
	for _, r := range revoked {
		if r.Covers(c) {
			return nil, ErrRevoked
		}
		if r.Name == c.Subject.CommonName && !issued.After(r.At) { // r keeps c by its serial number
			issued = r.At.Truncate(time.Second).Add(time.Second)
		}
	}
	return a.Sign(Subject{Name: c.Subject.CommonName, Role: CertifiedRole(c), Key: c.PublicKey, Cluster: ClusterOf(c)}, issued, now)
}

// IssuedAt returns the time at which a certificate counts as issued. A renewal does not change it.
func IssuedAt(c *x509.Certificate) time.Time { return c.NotBefore.Add(backdateOf(c.Issuer)) }

// backdateOf returns how long before their issue the certificates of an authority begin.
func backdateOf(authority pkix.Name) time.Duration {
	if authority.CommonName == caName {
		return backdate
	}
	return 0
}
