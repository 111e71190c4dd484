package machine

import (
	"net/netip"
	"testing"
)

func TestFreeAddressesDifferAndAreNotEphemeral(t *testing.T) {
	const n, firstEphemeral = 5, 32768
	addresses, err := FreeAddresses(n)
	ports := map[uint16]bool{}
	for _, address := range addresses {
		a := netip.MustParseAddrPort(address)
		if !a.Addr().IsLoopback() || a.Port() >= firstEphemeral {
			t.Errorf("the address is %s", a)
		}
		ports[a.Port()] = true
	}
	if err != nil || len(ports) != n {
		t.Errorf("%d different ports, want %d: %v", len(ports), n, err)
	}
}
