package join

import (
	"context"
	"net"
	"time"
)

// lookupTimeout limits the total time that OwnAddress spends resolving the coordinators' host names.
const lookupTimeout = 3 * time.Second

// OwnAddress returns the IP address at which other machines of the cluster are most likely to reach this one. That is
// the local address of the route to the coordinators or, if there is no such route, the address of the first network
// interface. OwnAddress sends no packets to the coordinators.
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

// Addresses returns the IP addresses of this machine's network interfaces, including private ones but not link-local
// ones. The loopback address comes last.
func Addresses() (all []net.IP) {
	networks, _ := net.InterfaceAddrs() // Ignore the error: the loopback address is always returned.
	for _, a := range networks {
		if network, ok := a.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			all = append(all, network.IP)
		}
	}
	return append(all, net.IPv4(127, 0, 0, 1))
}

// Unspecified reports whether a listen host, such as "" or 0.0.0.0, means all addresses of the machine.
func Unspecified(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
