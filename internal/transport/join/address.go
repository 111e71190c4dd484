package join

import (
	"context"
	"net"
	"time"
)

// lookupTimeout bounds the lookup of the names of all coordinators in OwnAddress.
const lookupTimeout = 3 * time.Second

// OwnAddress returns the IP address at which the machines of a cluster are most likely to reach this one: the one
// from which it calls the coordinators, and without a route to them that of its first network. It sends nothing.
func OwnAddress(ctx context.Context, coordinators []string) net.IP {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var found net.IP
	for _, address := range coordinators {
		if conn, err := new(net.Dialer).DialContext(ctx, "udp", address); err == nil {
			found = conn.LocalAddr().(*net.UDPAddr).IP
			conn.Close()
			if !found.IsLoopback() {
				break
			}
		}
	}
	if found != nil {
		return found
	}
	return Addresses()[0]
}

// Addresses returns the IP addresses of this machine in its networks, followed by loopback.
func Addresses() (all []net.IP) {
	networks, _ := net.InterfaceAddrs() // without any there is loopback
	for _, a := range networks {
		if network, ok := a.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			all = append(all, network.IP)
		}
	}
	return append(all, net.IPv4(127, 0, 0, 1))
}

// Unspecified reports whether the host of a listener stands for all addresses of the machine.
func Unspecified(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
