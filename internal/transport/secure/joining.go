package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
)

// joinProtocol is the ALPN protocol that a client offers in the TLS handshake if it has a join token but no
// certificate.
const joinProtocol = "lockstep-join"

// ErrOtherCluster means that the server does not belong to the certificate authority that the join token specifies. The
// client must not send it anything.
var ErrOtherCluster = errors.New("the token is for another cluster than the one at this address: check the address, or ask that cluster for a token")

// errNoJoining means that the server did not present a CA certificate, so it is not configured to accept join tokens.
var errNoJoining = errors.New("the node at this address does not accept tokens, so it is probably a worker and not a coordinator: " +
	"give the address that `lockstep up --listen` or `lockstep token create` prints, usually with port 7400")

// ForJoiners extends a configuration from ServerTLS to also admit clients that are joining with a token (see
// [JoinTLS]). Such clients present no certificate. The server sends them its own certificate, followed by the CA
// certificates from the given file.
func ForJoiners(conf *tls.Config, ca string) *tls.Config {
	if conf == nil {
		return nil
	}
	open := conf.Clone()
	open.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		conf, err := conf.GetConfigForClient(hello)
		if err != nil || !slices.Contains(hello.SupportedProtos, joinProtocol) {
			return conf, err
		}
		text, err := os.ReadFile(ca)
		chain := slices.Clone(conf.Certificates[0].Certificate)
		for _, c := range Certificates(text) {
			chain = append(chain, c.Raw)
		}
		conf.Certificates[0].Certificate, conf.ClientAuth = chain, tls.NoClientCert
		return conf, err
	}
	return open
}

// JoinTLS returns the TLS configuration for a joining client, which has only the fingerprint of the cluster's CA. The
// handshake fails unless that CA has signed the server's certificate for host.
func JoinTLS(fingerprint, host string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2", joinProtocol},
		InsecureSkipVerify: true, // VerifyConnection replaces the default verification.
		VerifyConnection: func(s tls.ConnectionState) error {
			if err := verifyByFingerprint(s, fingerprint, host); err != nil {
				return UntrustedError{err}
			}
			return nil
		},
	}
}

// UntrustedError means that a machine which wants to join does not trust the coordinator's certificate. Trying again
// does not help.
type UntrustedError struct{ error }

func (e UntrustedError) Unwrap() error { return e.error }

// verifyByFingerprint checks a server's certificate against the authority with the given fingerprint, which the server
// must have sent with it.
func verifyByFingerprint(s tls.ConnectionState, fingerprint, host string) error {
	if len(s.PeerCertificates) == 1 {
		return errNoJoining
	}
	i := slices.IndexFunc(s.PeerCertificates, func(c *x509.Certificate) bool { return Fingerprint(c) == fingerprint })
	if i < 1 {
		return ErrOtherCluster
	}

	roots := x509.NewCertPool()
	roots.AddCert(s.PeerCertificates[i])
	_, err := verifyServer(s, roots, host, false)
	return err
}

// ToWorkers returns a copy of c for a client that calls workers. Such a client also accepts server certificates with
// the role Worker, which are not tied to a network address.
func (c Config) ToWorkers() Config {
	c.toWorkers = true
	return c
}

// acceptWorkers changes a client's TLS configuration to accept the certificate of any worker, in addition to a
// certificate for host.
func (c Config) acceptWorkers(conf *tls.Config, host string) {
	conf.InsecureSkipVerify = true // VerifyConnection replaces the default verification.
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		chains, err := verifyServer(s, conf.RootCAs, host, true)
		if err != nil {
			return err
		}
		return c.revoked.Check(chains)
	}
}

// verifyServer verifies a server's certificate chain. The certificate must have the role Machine and be valid for host.
// If orWorker is true, any certificate with the role Worker is accepted too.
func verifyServer(s tls.ConnectionState, roots *x509.CertPool, host string, orWorker bool) ([][]*x509.Certificate, error) {
	leaf, between := s.PeerCertificates[0], x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		between.AddCert(c)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
	switch role := CertifiedRole(leaf); {
	case err != nil:
		return nil, err
	case role == Worker && orWorker:
		return chains, nil
	case role != Machine:
		return nil, fmt.Errorf("%s is not a coordinator: its certificate has the role %s", leaf.Subject.CommonName, role)
	}
	return chains, leaf.VerifyHostname(host)
}
