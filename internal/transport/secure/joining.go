package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
)

// joinProtocol is offered in the handshake by those who have a token but no certificate.
const joinProtocol = "lockstep-join"

// ErrOtherCluster means that a server does not belong to the authority that a token names: send it nothing.
var ErrOtherCluster = errors.New("the token is for another cluster than the one that answers there: check the address, or ask that cluster for a token")

// errNoJoining means that a server shows no authority, so it is not one of ForJoiners.
var errNoJoining = errors.New("this is not a coordinator that takes tokens, but probably a worker: " +
	"give the address that `lockstep up --listen` or `lockstep token create` prints, usually with port 7400")

// ForJoiners returns the configuration of ServerTLS for a server that also admits clients of JoinTLS.
// They show no certificate, and get those of the authorities in the file ca.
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

// JoinTLS returns the TLS configuration of a client that knows only the Fingerprint of the authority.
// The handshake fails unless that authority has certified the server for host.
func JoinTLS(fingerprint, host string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2", joinProtocol},
		InsecureSkipVerify: true, // VerifyConnection verifies
		VerifyConnection: func(s tls.ConnectionState) error {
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
		},
	}
}

// ToWorkers returns c for a client that calls workers. It also accepts servers of the role Worker,
// whose certificates name no address.
func (c Config) ToWorkers() Config {
	c.toWorkers = true
	return c
}

// acceptWorkers makes the configuration of a client that calls host accept any worker, too.
func (c Config) acceptWorkers(conf *tls.Config, host string) {
	conf.InsecureSkipVerify = true // VerifyConnection verifies
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		chains, err := verifyServer(s, conf.RootCAs, host, true)
		if err != nil {
			return err
		}
		return c.revoked.Check(chains)
	}
}

// verifyServer checks that a server has the certificate of a Machine for host, or else that of a worker.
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
