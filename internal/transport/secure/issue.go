package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Lifetimes of certificates. Each certificate is backdated by an hour, so that machines whose clocks are behind accept
// it.
const (
	caLifetime   = 10 * 365 * 24 * time.Hour
	leafLifetime = 2 * 365 * 24 * time.Hour
	backdate     = time.Hour
)

// caName is the common name of the authorities that GenerateCA creates.
const caName = "lockstep cluster authority"

// These are the names of the files that hold the certificate authority's certificate and private key.
const (
	caCert = "ca.pem"
	caKey  = "ca-key.pem"
)

// Files returns a Config with the paths of the files that Issue writes to dir for the given process name.
func Files(dir, name string) Config {
	return Config{
		CA:   filepath.Join(dir, caCert),
		Cert: filepath.Join(dir, name+".pem"),
		Key:  filepath.Join(dir, name+"-key.pem"),
	}
}

// GenerateCA creates a certificate authority in a directory, which it creates if necessary. If the directory already
// has an authority, it returns an error that wraps fs.ErrExist, because replacing the authority would lock out every
// machine that trusts it.
func GenerateCA(dir string, now time.Time) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("cannot create the certificate authority: %w", err)
	}
	for _, name := range []string{caCert, caKey} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("cannot create a new certificate authority: %s: %w", filepath.Join(dir, name), fs.ErrExist)
		}
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: caName},
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
	}
	return sign(dir, caCert, caKey, template, nil)
}

// IssueUser creates a private key and a certificate for a user with the given role. The certificate is signed by the
// certificate authority in dir, and cannot be used by servers.
func IssueUser(dir, name string, role Role, now time.Time) error {
	return issue(dir, name, &x509.Certificate{
		Subject:     pkix.Name{CommonName: name, OrganizationalUnit: []string{rolePrefix + role.String()}},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, now)
}

// Issue creates a private key and a certificate for the process with the given name, signed by the certificate
// authority in dir. The certificate is valid for the given hosts, which are the host names and IP addresses at which
// others reach the process. It is also valid for the process's name and for loopback addresses. An older certificate
// with the same name is replaced.
func Issue(dir, name string, hosts []string, now time.Time) error {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	addHosts(template, append([]string{name}, hosts...))
	return issue(dir, name, template, now)
}

// addHosts makes a certificate valid for loopback and for the given host names and IP addresses. It skips names that
// cannot be encoded in a certificate.
func addHosts(template *x509.Certificate, hosts []string) {
	for _, h := range append([]string{"localhost", "127.0.0.1", "::1"}, hosts...) {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if name := asciiHost(h); name != "" {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
}

// issue adds the validity period and key usage to a certificate template, and signs it with the CA in dir.
func issue(dir, name string, template *x509.Certificate, now time.Time) error {
	if name == "" || name == "ca" || strings.ContainsAny(name, `/\ `) {
		return fmt.Errorf("certificate name %q is not valid: it must not be empty or \"ca\", or contain spaces or slashes", name)
	}
	ca, err := OpenAuthority(dir)
	if err != nil {
		return err
	}
	template.NotBefore, template.NotAfter = now.Add(-backdate), earlier(now.Add(leafLifetime), ca.cert.NotAfter)
	template.KeyUsage = x509.KeyUsageDigitalSignature
	return sign(dir, name+".pem", name+"-key.pem", template, ca)
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// sign creates a private key and a certificate for it. The certificate is signed by
// ca, or by the new key itself if ca is nil.
func sign(dir, certFile, keyFile string, template *x509.Certificate, ca *Authority) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("cannot generate a private key: %w", err)
	}
	template.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return fmt.Errorf("cannot generate a serial number for the certificate: %w", err)
	}
	parent, signer := template, any(key)
	if ca != nil {
		parent, signer = ca.cert, ca.key
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		return fmt.Errorf("cannot create the certificate %s: %w", certFile, err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("cannot encode the private key %s: %w", keyFile, err)
	}
	if err := writePEM(filepath.Join(dir, keyFile), "PRIVATE KEY", keyDER, 0o600); err != nil {
		return err
	}
	return writePEM(filepath.Join(dir, certFile), "CERTIFICATE", cert, 0o644)
}

func writePEM(path, kind string, der []byte, mode os.FileMode) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode)
}
