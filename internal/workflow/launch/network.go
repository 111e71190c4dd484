package launch

import (
	"context"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/address"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

const loopback = "127.0.0.1"

// lookupTimeout limits the DNS lookup of this machine's own name. It is short because ownIP has a fallback.
const lookupTimeout = 2 * time.Second

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

func isLoopback(host string) bool { return secure.Loopback(hostPort(host, 0)) }

// ownIP returns the IP address at which the other machines of a launch can most likely reach this one.
//
// It prefers the source address of the route to the given neighbor host, which may be "". Next it tries the address
// that this machine's name resolves to. The default route comes last, because cluster nodes often have several
// networks, and their default route may lead out of the cluster.
func ownIP(ctx context.Context, neighbor string) string {
	if neighbor != "" {
		if ip := join.OwnAddress(ctx, []string{hostPort(neighbor, defaultPort)}); !ip.IsLoopback() {
			return ip.String()
		}
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	name, _ := os.Hostname()
	named, _ := net.DefaultResolver.LookupIP(ctx, "ip", name) // Ignore the error, because many machines have no DNS entry.
	for _, ip := range named {
		if address.IsOwn(hostPort(ip.String(), 0)) {
			return ip.String()
		}
	}

	ip, _ := address.Own()
	return ip.String()
}

// certify derives this machine's TLS certificate from the launch's secret, and stores it under dir. The certificate is
// valid for all of the machine's IP addresses and for the given host names.
func certify(dir, secret string, names ...string) (secure.Config, error) {
	hosts := slices.Clone(names)
	for _, ip := range join.Addresses() {
		hosts = append(hosts, ip.String())
	}
	return secure.FromSecret(dir, secret, hosts, time.Now())
}

// freePort returns a TCP port that is currently unused on the given local address.
func freePort(host string) (int, error) {
	listener, err := net.Listen("tcp", hostPort(host, 0))
	if err != nil {
		return 0, err
	}
	return listener.Addr().(*net.TCPAddr).Port, listener.Close()
}
