package address

import (
	"syscall"

	rib "golang.org/x/net/route"
)

// defaultRoutes returns the default routes that are not scoped to an interface.
func defaultRoutes() (all []route) {
	// Ignore the errors: a sandbox may forbid reading the routing table, and the result is then empty.
	table, _ := rib.FetchRIB(syscall.AF_UNSPEC, rib.RIBTypeRoute, 0)
	messages, _ := rib.ParseRIB(rib.RIBTypeRoute, table)
	for _, message := range messages {
		m, ok := message.(*rib.RouteMessage)
		if !ok || len(m.Addrs) == 0 || m.Flags&(syscall.RTF_UP|syscall.RTF_IFSCOPE) != syscall.RTF_UP {
			continue
		}
		if to, ok := m.Addrs[syscall.RTAX_DST].(*rib.Inet4Addr); ok && to.IP == [4]byte{} {
			all = append(all, route{device: m.Index})
		}
		if to, ok := m.Addrs[syscall.RTAX_DST].(*rib.Inet6Addr); ok && to.IP == [16]byte{} {
			all = append(all, route{device: m.Index, ipv6: true})
		}
	}
	return all
}
