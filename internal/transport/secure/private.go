package secure

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Private creates the TLS key for a temporary cluster on loopback that only the current user can access. It writes the
// files to a new directory below dir that other users cannot enter. All of the cluster's nodes and clients use the
// returned Config.
//
// The certificate is self-signed and is not a CA, so no other certificate can be issued. It has no common name, so jobs
// have no owner. It is valid for years before and after now, so changing the clock does not interrupt training.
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

// Environ returns the environment variables that pass the paths of the TLS files to a child process. It returns nil in
// plain mode.
func Environ(c Config) []string {
	if !c.Enabled() {
		return nil
	}
	return []string{"LOCKSTEP_TLS_CA=" + c.CA, "LOCKSTEP_TLS_CERT=" + c.Cert, "LOCKSTEP_TLS_KEY=" + c.Key}
}

// Exposure returns a warning about who can access a node that listens on the given address without TLS. It returns ""
// if TLS is enabled, or if ServerTLS would refuse the address anyway.
func Exposure(c Config, listen string) string {
	who, remedy := "every user of this machine", "`lockstep up --listen` starts a cluster that admits only its members"
	switch {
	case c.Enabled():
		return ""
	case Loopback(listen):
		remedy = "--private keeps other users out, and " + remedy
	case c.Insecure:
		who = "everybody who can connect to " + listen
	default:
		return ""
	}
	return fmt.Sprintf("no TLS: %s can control this cluster, download its models, and read your files through jobs; %s", who, remedy)
}
