package secure

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Private creates the key of a cluster on loopback that admits only this user, in a new folder below dir that
// others cannot enter. All its nodes and clients use the result.
//
// The certificate is self-signed, so no other can be issued. It has no name, so jobs have no owner. It is valid
// for years before and after now, so setting the clock does not stop a training.
func Private(dir string, now time.Time) (Config, error) {
	dir, err := os.MkdirTemp(dir, "key-")
	if err != nil {
		return Config{}, err
	}
	c := Files(dir, "owner")
	c.CA = c.Cert
	return c, sign(dir, filepath.Base(c.Cert), filepath.Base(c.Key), temporaryCertificate(nil, now), nil)
}

// temporaryCertificate returns the template of a certificate for the nodes and the owner of a temporary cluster.
func temporaryCertificate(hosts []string, now time.Time) *x509.Certificate {
	template := &x509.Certificate{
		Subject:     pkix.Name{Organization: []string{"lockstep temporary cluster"}},
		NotBefore:   now.Add(-caLifetime),
		NotAfter:    now.Add(caLifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	addHosts(template, hosts)
	return template
}

// Environ returns the variables that give the files of c to a command or a node; none in plain mode.
func Environ(c Config) []string {
	if !c.Enabled() {
		return nil
	}
	return []string{"LOCKSTEP_TLS_CA=" + c.CA, "LOCKSTEP_TLS_CERT=" + c.Cert, "LOCKSTEP_TLS_KEY=" + c.Key}
}

// Exposure returns the warning for a node that listens on this address: who can use it without a certificate.
// It returns "" with TLS, and if ServerTLS refuses the address.
func Exposure(c Config, listen string) string {
	who := "every user of this machine"
	switch {
	case c.Enabled():
		return ""
	case Loopback(listen):
	case c.Insecure:
		who = "everybody who can connect to " + listen
	default:
		return ""
	}
	return fmt.Sprintf("no TLS: %s can control this cluster, download its models, and read your files through jobs; "+
		"`lockstep up --listen` starts a cluster that admits only its members", who)
}
