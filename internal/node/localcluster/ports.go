package localcluster

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
)

// ports returns a listen address for each process: first the coordinators, and then the workers.
func (c *Cluster) ports() ([]string, error) {
	if c.config.Port == 0 {
		return c.reserve(c.config.Coordinators + c.config.Workers)
	}
	var addresses []string
	for i := range c.config.Coordinators {
		addresses = append(addresses, loopback(c.config.Port+i))
	}
	for i := range c.config.Workers {
		addresses = append(addresses, loopback(c.config.Port+workerPort+i))
	}
	// Try each fixed port first, to give a clear error before any process starts.
	taken := slices.Clone(addresses)
	for i := range c.config.Workers {
		if c.metered() {
			taken = append(taken, loopback(c.config.Port+workerPort+metricsPort+i))
		}
	}
	for _, a := range taken {
		l, err := net.Listen("tcp", a)
		if err != nil {
			return nil, cmp.Or(localuser.PortError(a), fmt.Errorf("%w; stop the program that listens there, or choose another --port", err))
		}
		if err := l.Close(); err != nil {
			return nil, err
		}
	}
	return addresses, nil
}

// reserve returns n free loopback addresses. They stay reserved until the cluster stops, so that a killed process can
// restart on the same port.
func (c *Cluster) reserve(n int) ([]string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	addresses, release, err := machine.ReserveAddresses(n)
	switch {
	case err != nil:
		return nil, err
	case c.stopping: // No more processes will start, so release the ports immediately.
		release()
	default:
		c.releases = append(c.releases, release)
	}
	return addresses, nil
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
