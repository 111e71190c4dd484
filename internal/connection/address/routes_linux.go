package address

import (
	"encoding/binary"
	"syscall"
)

// defaultRoutes returns the default routes in the kernel's main routing table.
func defaultRoutes() (all []route) {
	// Ignore the errors: a sandbox may forbid reading the routing table, and the result is then empty.
	table, _ := syscall.NetlinkRIB(syscall.RTM_GETROUTE, syscall.AF_UNSPEC)
	messages, _ := syscall.ParseNetlinkMessage(table)
	for _, m := range messages {
		var head syscall.RtMsg
		_, err := binary.Decode(m.Data, binary.NativeEndian, &head)
		if err != nil || m.Header.Type != syscall.RTM_NEWROUTE || head.Dst_len != 0 || head.Table != syscall.RT_TABLE_MAIN || head.Type != syscall.RTN_UNICAST {
			continue
		}
		r := route{ipv6: head.Family == syscall.AF_INET6}
		// Ignore the error: a route without attributes has no source address, so Own skips it.
		attributes, _ := syscall.ParseNetlinkRouteAttr(&m)
		for _, a := range attributes {
			switch a.Attr.Type {
			case syscall.RTA_PRIORITY:
				r.metric = binary.NativeEndian.Uint32(a.Value)
			case syscall.RTA_OIF:
				r.device = int(binary.NativeEndian.Uint32(a.Value))
			case syscall.RTA_MULTIPATH: // For a multipath route, use the interface of the first next hop.
				r.device = int(binary.NativeEndian.Uint32(a.Value[4:]))
			case syscall.RTA_PREFSRC:
				r.source = a.Value
			case syscall.RTA_GATEWAY:
				r.gateway = a.Value
			}
		}
		all = append(all, r)
	}
	return all
}
