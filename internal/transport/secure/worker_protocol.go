package secure

import (
	"crypto/tls"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// workerProtocol is the ALPN protocol that workers offer in the TLS ClientHello. It lets a coordinator queue workers
// separately from users before it spends any CPU time on the handshake. It grants no permissions, and no server ever
// selects it.
const workerProtocol = "lockstep-worker"

// WorkerDialOptions returns the gRPC options with which a worker calls coordinators. They extend [DialOptions] to
// identify the client as a worker in the TLS handshake.
func WorkerDialOptions(c Config) ([]grpc.DialOption, error) {
	c = ForTransfers(c)
	if !c.Enabled() {
		return DialOptions(c)
	}
	next, err := ClientTLS(c)
	if err != nil {
		return nil, err
	}
	marked := func() *tls.Config {
		conf := next()
		conf.NextProtos = []string{"h2", workerProtocol}
		return conf
	}
	return c.DialWith(revocable{reloadingCredentials{credentials.NewTLS(marked()), marked, c}, c.revoked}), nil
}

// FromWorker reports whether a TLS client claims to be a worker. Clients that join with a token count too, because most
// of them are workers.
func FromWorker(hello *tls.ClientHelloInfo) bool {
	return slices.Contains(hello.SupportedProtos, workerProtocol) || slices.Contains(hello.SupportedProtos, joinProtocol)
}
