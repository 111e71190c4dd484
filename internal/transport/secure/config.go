package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
)

// Config holds the paths of the files for mutual TLS, and other connection settings. The zero Config selects plain
// mode, without TLS.
type Config struct {
	// CA is the path of the PEM file with the certificate authority's certificate.
	CA string
	// Cert and Key are the paths of the PEM files with this process's certificate and private key.
	Cert, Key string
	// Insecure allows listening without TLS on addresses that other machines can reach.
	Insecure bool
	// Proxy makes clients connect through the proxy in the environment variable HTTPS_PROXY, except to the hosts in
	// NO_PROXY. Workers never exchange gradients through the proxy.
	Proxy bool
	// Dialer, if not nil, replaces the default TCP dialer.
	Dialer Dialer

	revoked *RevocationList // revoked is the list of revoked certificates to enforce, or nil. OpenRevocations sets it.
	// toWorkers lets a client accept a server that presents a worker's certificate, which is not tied to a network
	// address. ToWorkers sets it.
	toWorkers bool
}

// Dialer opens connections to other machines. *net.Dialer implements it.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// AddFlags adds the flags --tls-ca, --tls-cert, --tls-key, --insecure and --proxy.
func (c *Config) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&c.CA, "tls-ca", c.CA, "certificate of the cluster's authority (ca.pem from lockstep certs)")
	f.StringVar(&c.Cert, "tls-cert", c.Cert, "certificate of this process")
	f.StringVar(&c.Key, "tls-key", c.Key, "private key of this process")
	f.BoolVar(&c.Insecure, "insecure", c.Insecure, "allow listening without TLS on an address that other machines can reach")
	c.AddProxyFlag(f)
}

// AddProxyFlag adds the flag --proxy.
func (c *Config) AddProxyFlag(f *pflag.FlagSet) {
	f.BoolVar(&c.Proxy, "proxy", c.Proxy, "call other machines through the proxy that HTTPS_PROXY names")
}

// Enabled reports whether c selects mutual TLS.
func (c Config) Enabled() bool {
	return c.CA != "" || c.Cert != "" || c.Key != ""
}

// Validate reports settings that are incomplete or contradict each other. It does
// not read the files.
func (c Config) Validate() error {
	if !c.Enabled() {
		return nil
	}
	var errs []error
	for _, f := range []struct{ flag, value string }{{"--tls-ca", c.CA}, {"--tls-cert", c.Cert}, {"--tls-key", c.Key}} {
		if f.value == "" {
			errs = append(errs, fmt.Errorf("%s is missing: mutual TLS needs --tls-ca, --tls-cert and --tls-key", f.flag))
		}
	}
	if c.Insecure {
		errs = append(errs, errors.New("--insecure cannot be combined with --tls-ca, --tls-cert and --tls-key: use either TLS or --insecure"))
	}
	return errors.Join(errs...)
}

// ServerTLS returns the TLS configuration for a server on the given listen address, or nil in plain mode. The server
// accepts only the certificates of coordinators and workers. Use [ForUsers] to admit users too.
//
// Plain mode is an error on an address that other machines can reach, unless c.Insecure is set. A caller that replaces
// GetConfigForClient must still call the original, which reloads renewed certificates.
func ServerTLS(c Config, listen string) (*tls.Config, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if !c.Enabled() {
		if c.Insecure || Loopback(listen) {
			return nil, nil
		}
		return nil, fmt.Errorf("listening on %q without TLS would let anyone in: give --tls-ca, --tls-cert and --tls-key "+
			"(`lockstep certs` creates the files), listen on 127.0.0.1, or set --insecure", listen)
	}
	k, err := c.open()
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			cert, pool := k.current()
			return &tls.Config{
				MinVersion:            tls.VersionTLS13,
				Certificates:          []tls.Certificate{cert},
				ClientCAs:             pool,
				ClientAuth:            tls.RequireAndVerifyClientCert,
				NextProtos:            []string{"h2", "http/1.1"},
				VerifyConnection:      machinesOnly,
				VerifyPeerCertificate: c.revoked.verify,
				// Disable session resumption, so that every connection must present its certificate.
				SessionTicketsDisabled: true,
			}, nil
		},
	}, nil
}

// ClientTLS returns a function that builds the TLS configuration for each new connection to a server of the cluster. In
// plain mode the function returns nil. The server's certificate must be valid for the host that the client dials.
func ClientTLS(c Config) (func() *tls.Config, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if !c.Enabled() {
		return func() *tls.Config { return nil }, nil
	}
	k, err := c.open()
	if err != nil {
		return nil, err
	}
	return func() *tls.Config {
		cert, pool := k.current()
		return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert}, RootCAs: pool, VerifyPeerCertificate: c.revoked.verify}
	}, nil
}

// ServerCredentials returns the configuration of ServerTLS as gRPC credentials.
func ServerCredentials(c Config, listen string) (credentials.TransportCredentials, error) {
	conf, err := ServerTLS(c, listen)
	if err != nil || conf == nil {
		return insecure.NewCredentials(), err
	}
	return revocable{credentials.NewTLS(conf), c.revoked}, nil
}

// ClientCredentials returns the configuration of ClientTLS as gRPC credentials.
func ClientCredentials(c Config) (credentials.TransportCredentials, error) {
	conf, err := ClientTLS(c)
	if err != nil || !c.Enabled() {
		return insecure.NewCredentials(), err
	}
	return revocable{reloadingCredentials{credentials.NewTLS(conf()), conf, c}, c.revoked}, nil
}

// reloadingCredentials are gRPC client credentials that rebuild their TLS configuration for each connection, so that
// renewed certificates take effect.
type reloadingCredentials struct {
	credentials.TransportCredentials
	conf func() *tls.Config
	of   Config
}

func (r reloadingCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conf := r.conf()
	if r.of.toWorkers {
		host, _, err := net.SplitHostPort(authority)
		if err != nil {
			host = authority
		}
		r.of.acceptWorkers(conf, host)
	}
	return credentials.NewTLS(conf).ClientHandshake(ctx, authority, conn)
}

func (r reloadingCredentials) Clone() credentials.TransportCredentials { return r }

// ServerOption returns the configuration of ServerTLS as an option for a gRPC server.
func ServerOption(c Config, listen string) (grpc.ServerOption, error) {
	creds, err := ServerCredentials(c, listen)
	return grpc.Creds(creds), err
}

// DialOptions returns the options for a gRPC client of the cluster, including the TLS configuration from ClientTLS.
//
// The client connects directly unless c.Proxy is set, because a web proxy can rarely reach a cluster's machines.
//
// Host names are resolved by the system resolver for each new connection. gRPC's default resolver has two problems. It
// also queries DNS for a service config, and fails if no DNS server answers. And it keeps dialing the old address of a
// restarted container for up to half a minute.
func DialOptions(c Config) ([]grpc.DialOption, error) {
	creds, err := ClientCredentials(c)
	return c.DialWith(creds), err
}

// DialWith is like [DialOptions], but uses the given transport credentials.
func (c Config) DialWith(creds credentials.TransportCredentials) []grpc.DialOption {
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(creds),
		grpc.WithDisableServiceConfig(),
		grpc.WithResolvers(byDialer{resolver.Get("passthrough")}),
	}
	switch {
	case c.Dialer != nil:
		options = append(options, grpc.WithNoProxy(), grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) {
			return c.Dialer.DialContext(ctx, "tcp", to)
		}))
	case !c.Proxy:
		options = append(options, grpc.WithNoProxy(), grpc.WithContextDialer(dial))
	}
	return options
}

// byDialer replaces gRPC's DNS resolver with one that passes host names unresolved to the dialer.
type byDialer struct{ resolver.Builder }

func (byDialer) Scheme() string { return "dns" }

// Loopback reports whether only this machine can reach the address host:port.
// An empty host means all interfaces. Host names other than localhost count as
// reachable, because they may resolve to any address.
func Loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}
