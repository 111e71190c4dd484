// Package address completes the network addresses that users give to coordinators and workers. It adds a missing port,
// and finds the IP address that a node should advertise when it listens on all interfaces. It only reads the routing
// table, and sends no packets.
package address

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// WithPort appends the port to an address that consists only of a host name or an IP address. Any other address is
// returned unchanged, and the caller must validate it.
func WithPort(address, port string) string {
	host := address
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	_, notNumber := strconv.Atoi(host)
	if net.ParseIP(host) != nil || host != "" && notNumber != nil && !strings.ContainsAny(address, ":[]/ ") {
		return net.JoinHostPort(host, port)
	}
	return address
}

// route is a default route from the operating system's routing table.
type route struct {
	ipv6   bool
	metric uint32
	device int // index of the route's network interface
	// source and gateway are the route's preferred source address and its next hop. Each is nil if the route does not
	// specify it.
	source, gateway net.IP
}

// Own returns the IP address that this machine uses on its default route. It prefers IPv4 to IPv6, and then the lowest
// route metric. If there is no default route, Own falls back to the address of the first network interface or to
// loopback, and also returns a warning for the user.
func Own() (ip net.IP, warning string) {
	var best route
	for _, r := range defaultRoutes() {
		if own := r.address(); own != nil && (ip == nil || best.ipv6 && !r.ipv6 || best.ipv6 == r.ipv6 && r.metric < best.metric) {
			ip, best = own, r
		}
	}
	if ip != nil {
		return ip, ""
	}
	ip = join.Addresses()[0]
	return ip, fmt.Sprintf("this machine has no default route, so it tells other machines to connect to %s; use --advertise to give another address", ip)
}

// address returns the source address of packets that take this route, or nil if there is none.
func (r route) address() (found net.IP) {
	if r.source.IsGlobalUnicast() {
		return r.source
	}
	device, err := net.InterfaceByIndex(r.device)
	if err != nil {
		return nil
		// The route has no usable source address, so take one from its interface. Prefer an address in the gateway's
		// subnet.
	}
	all, _ := device.Addrs() // Ignore the error: the interface may just have been removed.
	for _, a := range all {
		network, ok := a.(*net.IPNet)
		switch {
		case !ok || !network.IP.IsGlobalUnicast() || (network.IP.To4() == nil) != r.ipv6:
		case network.Contains(r.gateway):
			return network.IP
		case found == nil:
			found = network.IP
		}
	}
	return found
}

// IsOwn reports whether the host of host:port is an IP address of this machine, other than loopback.
func IsOwn(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	for _, ip := range join.Addresses() {
		if !ip.IsLoopback() && ip.Equal(net.ParseIP(host)) {
			return true
		}
	}
	return false
}
