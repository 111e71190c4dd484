package address

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

// defaultRoutes returns the default routes. The metric of each result is the sum of the route's metric and its
// interface's metric.
func defaultRoutes() (all []route) {
	var table *windows.MibIpForwardTable2
	if windows.GetIpForwardTable2(windows.AF_UNSPEC, &table) != nil {
		return nil
	}
	defer windows.FreeMibTable(unsafe.Pointer(table))
	for _, row := range table.Rows() {
		device := windows.MibIpInterfaceRow{Family: row.DestinationPrefix.Prefix.Family, InterfaceIndex: row.InterfaceIndex}
		if row.DestinationPrefix.PrefixLength == 0 && windows.GetIpInterfaceEntry(&device) == nil && device.Connected != 0 {
			all = append(all, route{ipv6: device.Family == windows.AF_INET6, metric: row.Metric + device.Metric, device: int(row.InterfaceIndex)})
		}
	}
	return all
}
