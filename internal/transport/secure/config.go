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

// Config names the files for mutual TLS. The zero Config selects the plain mode.
type Config struct {
	// CA is the path of the authority's certificate, PEM.
	CA string
	// Cert and Key are the paths of this process's certificate and private key, PEM.
	Cert, Key string
	// Insecure allows listening without TLS on addresses that other machines can reach.
	Insecure bool
	// Proxy makes clients call other machines through the proxy that the environment variable
	// HTTPS_PROXY names, except those in NO_PROXY. Workers exchange gradients without it.
	Proxy bool
	// Dialer, if not nil, connects to other machines in place of TCP.
	Dialer Dialer

	revoked   *RevocationList // see OpenRevocations
	toWorkers bool            // see ToWorkers
}

// Dialer connects to other machines, as *net.Dialer does.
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
		errs = append(errs, errors.New("--insecure cannot be combined with --tls-…: leave one out"))
	}
	return errors.Join(errs...)
}

// ServerTLS returns the TLS configuration for a server that listens on the address
// listen, or nil in plain mode. It accepts machines only; see ForUsers. Plain mode on an
// address that other machines can reach is an error unless c.Insecure is set. Whoever replaces
// GetConfigForClient must call it, because it reads renewed certificates.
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
				// Every connection shows its certificate anew.
				SessionTicketsDisabled: true,
			}, nil
		},
	}, nil
}

// ClientTLS returns a function that returns the TLS configuration for the next connection to a
// server of the cluster, or nil in plain mode. The server's certificate must name the host that the
// client dials.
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

// reloadingCredentials is TLS for gRPC clients that asks for its configuration before each connection.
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

// DialOptions returns the options for a gRPC client: the configuration of ClientTLS, and the way
// to other machines. That is direct unless c.Proxy is set, because a proxy for web pages seldom
// reaches the machines of a cluster. Names are looked up as other programs do, for each connection.
// By default gRPC also asks a DNS server for its own settings, and fails if none answers; and it
// calls the old address of a restarted container for up to half a minute.
func DialOptions(c Config) ([]grpc.DialOption, error) {
	creds, err := ClientCredentials(c)
	return c.DialWith(creds), err
}

// DialWith returns the options of DialOptions with other credentials.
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

// byDialer replaces gRPC's own way to look up names: it leaves them to the dialer.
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
