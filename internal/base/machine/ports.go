package machine

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// FreeAddresses returns n different loopback addresses whose ports are free now, for processes that
// will listen there. The ports lie below the ephemeral range, so the system does not give them to
// other sockets in the meantime.
func FreeAddresses(n int) ([]string, error) {
	const first, count, maxFailures = 20000, 10000, 100
	var addresses []string
	for failures := 0; len(addresses) < n; {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", first+rand.IntN(count)))
		if err != nil {
			if failures++; failures == maxFailures {
				return nil, fmt.Errorf("no free port from %d to %d: %w; check that programs may listen on 127.0.0.1", first, first+count-1, err)
			}
			continue
		}
		defer l.Close() // keep it until all are found, so that they differ
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}
