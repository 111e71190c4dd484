package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/app/address"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// workerPort is the port of the first worker of up minus that of its coordinator.
const workerPort = 100

// findAddresses checks --listen, and fills in the other addresses.
func (u *sharedUp) findAddresses(ctx context.Context) error {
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
	if own := l.Addr().String(); secure.Loopback(own) && !secure.Loopback(u.listen) { // as /etc/hosts of Debian has it
		return fmt.Errorf("--listen %s: on this machine that is %s, which no other can reach; give --listen :%s --advertise %[1]s", u.listen, own, port)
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

// ownHost returns the address of a coordinator that listens on all.
func (u *sharedUp) ownHost(ctx context.Context) (string, error) {
	ip, warning := address.Own()
	switch u.chosen = u.advertise == ""; {
	case u.join != "":
		ip = join.OwnAddress(ctx, []string{u.join})
	case warning == "" || !u.chosen:
	case u.unattended: // the network of a machine that boots may not be up yet
		return "", errors.New("this machine has no default route: try again when its network is up, or give --advertise")
	default:
		fmt.Fprintln(u.info, "lockstep: warning:", warning)
	}
	return ip.String(), nil
}

// keepAddress advertises the address that the cluster knows, if up has chosen another one of this machine. The
// others might not reach that.
func (u *sharedUp) keepAddress(m member) {
	known := m.address(u.config.Dir)
	_, port, _ := net.SplitHostPort(u.listen)
	if _, knownPort, _ := net.SplitHostPort(known); u.chosen && knownPort == port && address.IsOwn(known) {
		u.advertise = known
	}
}

// hosts returns the addresses at which the coordinator listens, for its certificate.
func (u *sharedUp) hosts() (all []string) {
	if host, _, _ := net.SplitHostPort(u.listen); !join.Unspecified(host) {
		return []string{host}
	}
	for _, ip := range join.Addresses() {
		all = append(all, ip.String())
	}
	return all
}

// workerAddress returns the address for a worker to listen on: its usual port, or any if that is taken.
func (u *sharedUp) workerAddress(i int) string {
	if given := u.settings.value("worker-listen"); given != "" {
		return nthPort(given, i)
	}
	usual := nthPort(u.listen, workerPort+i)
	if l, err := net.Listen("tcp", usual); err != nil || l.Close() != nil {
		host, _, _ := net.SplitHostPort(u.listen)
		return net.JoinHostPort(host, "0")
	}
	return usual
}
