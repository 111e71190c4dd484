package secure

import (
	"crypto/tls"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// workerProtocol is offered by workers in the first message of the handshake. It lets a coordinator queue them
// apart from users before it has spent anything on them. It grants nothing, and no server selects it.
const workerProtocol = "lockstep-worker"

// WorkerDialOptions is DialOptions for a worker that calls coordinators.
func WorkerDialOptions(c Config) ([]grpc.DialOption, error) {
	if c = ForTransfers(c); !c.Enabled() {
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

// FromWorker reports whether a client says that it is a worker, or joins with a token, as mostly workers do.
func FromWorker(hello *tls.ClientHelloInfo) bool {
	return slices.Contains(hello.SupportedProtos, workerProtocol) || slices.Contains(hello.SupportedProtos, joinProtocol)
}
