package launch

import (
	"context"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/address"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

const loopback = "127.0.0.1"

// lookupTimeout bounds the lookup of this machine's own name, which is only one of several sources of its address.
const lookupTimeout = 2 * time.Second

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

func isLoopback(host string) bool { return secure.Loopback(hostPort(host, 0)) }

// ownIP returns the IP address at which the other machines of a launch most likely reach this one. Cluster nodes often
// have several networks, and their default route may lead out of the cluster, so that route is the last choice. The first
// is the route to neighbor, which may be "", and the second is the address of this machine's name.
func ownIP(ctx context.Context, neighbor string) string {
	if neighbor != "" {
		if ip := join.OwnAddress(ctx, []string{hostPort(neighbor, defaultPort)}); !ip.IsLoopback() {
			return ip.String()
		}
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	name, _ := os.Hostname()
	named, _ := net.DefaultResolver.LookupIP(ctx, "ip", name) // many machines have no entry in DNS
	for _, ip := range named {
		if address.IsOwn(hostPort(ip.String(), 0)) {
			return ip.String()
		}
	}

	ip, _ := address.Own()
	return ip.String()
}

// certify creates this machine's certificate below dir. It is valid for the machine's IP addresses, and for names.
func certify(dir, secret string, names ...string) (secure.Config, error) {
	hosts := slices.Clone(names)
	for _, ip := range join.Addresses() {
		hosts = append(hosts, ip.String())
	}
	return secure.FromSecret(dir, secret, hosts, time.Now())
}

// freePort returns a port on which nothing listens at host.
func freePort(host string) (int, error) {
	listener, err := net.Listen("tcp", hostPort(host, 0))
	if err != nil {
		return 0, err
	}
	return listener.Addr().(*net.TCPAddr).Port, listener.Close()
}
