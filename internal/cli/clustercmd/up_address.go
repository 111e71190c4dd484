package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/connection/address"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// workerPortOffset is added to the coordinator's port to get the port of the first worker.
const workerPortOffset = 100

// findAddresses validates --listen, and derives the coordinator's local and advertised addresses from it.
func (u *upCommand) findAddresses(ctx context.Context) error {
	u.listen = address.WithPort(u.listen, strconv.Itoa(connect.BasePort))
	host, port, err := net.SplitHostPort(u.listen)
	if n, _ := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("--listen %q: give this machine's address and a port, such as 10.0.0.1:7400, or :7400 for all addresses", u.listen)
	}
	l, err := net.Listen("tcp", u.listen)
	if err != nil {
		return fmt.Errorf("--listen: %w; give an address of this machine, and a port that is free", err)
	}
	if err := l.Close(); err != nil {
		return err
	}
	// Refuse a host name that resolves to a loopback address, because other machines could not connect to it. Debian's
	// /etc/hosts maps the machine's own name that way.
	if own := l.Addr().String(); secure.Loopback(own) && !secure.Loopback(u.listen) {
		return fmt.Errorf("--listen %s: this name resolves to the loopback address %s, which other machines cannot reach; use --listen :%s --advertise %[1]s", u.listen, own, port)
	}
	if join.Unspecified(host) {
		if host, err = u.ownHost(ctx); err != nil {
			return err
		}
	}
	u.local = net.JoinHostPort(host, port)
	u.advertise = address.WithPort(cmp.Or(u.advertise, u.local), port)
	return join.CheckAddresses([]string{u.advertise})
}

// ownHost chooses one of this machine's IP addresses for a coordinator that listens on all interfaces.
func (u *upCommand) ownHost(ctx context.Context) (string, error) {
	ip, warning := address.Own()
	u.chosen = u.advertise == ""
	switch {
	case u.join != "":
		ip = join.OwnAddress(ctx, []string{u.join})
	case warning == "" || !u.chosen:
	case u.unattended: // During boot the network may not be up yet, so fail instead of guessing an address.
		return "", errors.New("cannot determine this machine's address, because it has no default route: try again when its network is up, or give the address with --advertise")
	default:
		fmt.Fprintln(u.info, "lockstep: warning:", warning)
	}
	return ip.String(), nil
}

// keepAddress makes a restarted coordinator advertise the same address as before, because the other nodes might not be
// able to reach a different address of this machine.
//
// It does so only if the new address was chosen automatically, the port is unchanged, and the machine still has the old
// address.
func (u *upCommand) keepAddress(m member) {
	known := m.address(u.config.Dir)
	_, port, _ := net.SplitHostPort(u.listen)
	if _, knownPort, _ := net.SplitHostPort(known); u.chosen && knownPort == port && address.IsOwn(known) {
		u.advertise = known
	}
}

// hosts returns the hosts on which the coordinator listens, which its certificate must cover.
func (u *upCommand) hosts() (all []string) {
	if host, _, _ := net.SplitHostPort(u.listen); !join.Unspecified(host) {
		return []string{host}
	}
	for _, ip := range join.Addresses() {
		all = append(all, ip.String())
	}
	return all
}

// workerAddress returns the listen address of the worker with index i. If the worker's default port is in use, it
// returns port 0, which picks a free port.
func (u *upCommand) workerAddress(i int) string {
	if given := u.settings.value("worker-listen"); given != "" {
		return nthPort(given, i)
	}
	usual := nthPort(u.listen, workerPortOffset+i)
	if l, err := net.Listen("tcp", usual); err != nil || l.Close() != nil {
		host, _, _ := net.SplitHostPort(u.listen)
		return net.JoinHostPort(host, "0")
	}
	return usual
}
