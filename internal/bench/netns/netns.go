// Package netns makes one Linux machine look like several, for measurements and tests. Each host is a network namespace
// with its own address, and a veth pair connects it to a bridge:
//
//	Hosts[0]  eth0 10.77.0.1 ---- port0 --+
//	                                      +-- br0 10.77.0.254  Switch
//	Hosts[1]  eth0 10.77.0.2 ---- port1 --+
//
// Workers on different hosts communicate over TCP instead of shared memory, with CUBIC congestion control as on stock
// Linux. The bridge has its own namespace, so the machine's real network is not changed and cannot be reached from the
// hosts. The package needs root and the ip command (Debian: iproute2).
package netns

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
)

// Names of the network interfaces.
const (
	Interface = "eth0" // Interface is the network interface of each host.
	Bridge    = "br0"  // Bridge is the network interface of the switch.
)

// maxHosts is the number of addresses that the subnet has for hosts. The last address belongs to the switch.
const maxHosts = 253

// Host is one network namespace.
type Host struct {
	Namespace string // Namespace is the name to pass to "ip netns exec".
	Address   string // IPv4
	Port      string // Port is the switch's interface for the link to this host. It is empty for the switch itself.
}

// Command returns a command that runs a program on the host. The ip command execs the program, so the command's process
// id, signals and CPU times all refer to the program itself.
func (h Host) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "ip", append([]string{"netns", "exec", h.Namespace, name}, args...)...)
}

// Network is a set of hosts on one bridge.
type Network struct {
	Hosts  []Host
	Switch Host // Switch is the namespace of the bridge. Programs in it can reach all hosts.

	created []string // namespaces that Close deletes
}

// New creates a network of 1 to 253 hosts. The caller must close it.
func New(hosts int) (*Network, error) {
	if hosts < 1 || hosts > maxHosts {
		return nil, fmt.Errorf("cannot simulate %d hosts with network namespaces: the number must be 1 to %d", hosts, maxHosts)
	}
	prefix := fmt.Sprintf("lockstep-%08x-", rand.Uint32())
	n := &Network{Switch: Host{Namespace: prefix + "switch", Address: "10.77.0.254"}}
	err := n.add(n.Switch, Bridge, "type", "bridge")
	for i := 0; i < hosts && err == nil; i++ {
		h := Host{Namespace: fmt.Sprint(prefix, i), Address: fmt.Sprint("10.77.0.", i+1), Port: fmt.Sprint("port", i)}
		n.Hosts = append(n.Hosts, h)
		if err = n.add(h, Interface, "type", "veth", "peer", "name", h.Port, "netns", n.Switch.Namespace); err == nil {
			err = ip("-n", n.Switch.Namespace, "link", "set", h.Port, "master", Bridge, "up")
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("network namespaces need Linux, root and iproute2: %w", err), n.Close())
	}
	return n, nil
}

// add creates the namespace of a host, with one network interface. kind holds the arguments for "ip link add" that set
// the interface's type.
func (n *Network) add(h Host, device string, kind ...string) error {
	if err := ip("netns", "add", h.Namespace); err != nil {
		return err
	}
	n.created = append(n.created, h.Namespace)
	for _, args := range [][]string{
		append([]string{"link", "add", device}, kind...),
		{"addr", "add", h.Address + "/24", "dev", device},
		{"link", "set", device, "up"},
		{"link", "set", "lo", "up"},
	} {
		if err := ip(append([]string{"-n", h.Namespace}, args...)...); err != nil {
			return err
		}
	}
	return h.useCubic(device, h.Address)
}

// useCubic makes connections within the subnet of the given address use CUBIC, the default congestion control of stock
// Linux. A namespace inherits the machine's default and may not be allowed to change it, but a route can select any
// algorithm.
func (h Host) useCubic(device, address string) error {
	subnet := address[:strings.LastIndex(address, ".")] + ".0/24"
	return ip("-n", h.Namespace, "route", "replace", subnet, "dev", device, "proto", "kernel", "src", address, "congctl", "cubic")
}

// Close deletes the namespaces, but does not kill the processes in them. It may be called more than once.
func (n *Network) Close() error {
	var errs []error
	for _, namespace := range n.created {
		errs = append(errs, ip("netns", "del", namespace))
	}
	n.created = nil
	return errors.Join(errs...)
}

func ip(args ...string) error { return run("ip", args...) }

func run(program string, args ...string) error {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
