// Package address completes the addresses that users give to coordinators and workers: a missing port, and the
// address to advertise for a listener on all interfaces. It reads the routing table, and sends nothing.
package address

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// WithPort adds a port to a host that has none. It returns anything else as it is, for the caller to check.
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

// route is a default route.
type route struct {
	ipv6            bool
	metric          uint32
	device          int    // the index of its interface
	source, gateway net.IP // nil if it names none
}

// Own returns the address of this machine on its default route, IPv4 before IPv6. Without such a route it returns
// the address of the first network, or else loopback, and a warning that says so.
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
	return ip, fmt.Sprintf("this machine has no default route, so it advertises %s; --advertise names another address", ip)
}

// address returns the address from which the route sends, or nil.
func (r route) address() (found net.IP) {
	if r.source.IsGlobalUnicast() {
		return r.source
	}
	device, err := net.InterfaceByIndex(r.device)
	if err != nil {
		return nil
	}
	all, _ := device.Addrs() // it may just have gone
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
