package machine

import (
	"net"
	"net/netip"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestReservedAddressesDifferAndAreNotEphemeral(t *testing.T) {
	const n, firstEphemeral = 5, 32768
	addresses, release, err := ReserveAddresses(n)
	if err != nil {
		t.Fatal(err)
	}
	defer release()

	ports := map[uint16]bool{}
	for _, address := range addresses {
		a := netip.MustParseAddrPort(address)
		if !a.Addr().IsLoopback() || a.Port() >= firstEphemeral {
			t.Errorf("the address is %s", a)
		}
		ports[a.Port()] = true
	}
	if len(ports) != n {
		t.Errorf("%d different ports, want %d", len(ports), n)
	}
}

func TestAReservedAddressIsOnlyForItsOwner(t *testing.T) {
	tier.WineLacks(t, "the option SIO_UDP_NETRESET, without which Go opens no UDP socket")
	addresses, release, err := ReserveAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	defer release()

	if lock, err := reserve(addresses[0], nil); err == nil {
		lock.Close()
		t.Error("it was reserved twice")
	}
	l, err := net.Listen("tcp", addresses[0])
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
}
