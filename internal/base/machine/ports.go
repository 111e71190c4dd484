package machine

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
)

// ReserveAddresses returns n different loopback addresses whose ports are free, for processes that will listen there.
// The ports lie below the ephemeral range, so the system does not give them to other sockets.
// Until release is called, no other caller on this machine gets them.
func ReserveAddresses(n int) (addresses []string, release func(), err error) {
	const first, count, maxFailures = 20000, 10000, 100

	var locks []io.Closer
	release = func() {
		for _, lock := range locks {
			_ = lock.Close() // The socket was never used, so an error loses nothing.
		}
	}
	for failures := 0; len(addresses) < n; {
		address := fmt.Sprint("127.0.0.1:", first+rand.IntN(count))
		lock, err := reserve(address, addresses)
		if err == nil {
			addresses, locks = append(addresses, address), append(locks, lock)
			continue
		}

		failures++
		if failures == maxFailures {
			release()
			return nil, nil, fmt.Errorf("no free port from %d to %d: %w; check that programs may listen on 127.0.0.1", first, first+count-1, err)
		}
	}
	return addresses, release, nil
}

// reserve checks that a TCP port is free, and locks it by holding the UDP port of the same number.
func reserve(address string, reserved []string) (lock io.Closer, err error) {
	lock, err = net.ListenPacket("udp", address)
	if withoutUDP(err) && !slices.Contains(reserved, address) {
		lock, err = io.NopCloser(nil), nil
	}
	if err != nil {
		return nil, err
	}

	l, err := net.Listen("tcp", address)
	if err == nil {
		err = l.Close()
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// withoutUDP reports whether an error from listening means that this process cannot open any UDP socket. That happens
// if a sandbox forbids UDP, and under Wine, which lacks a socket option that Go always sets.
func withoutUDP(err error) bool {
	call, ok := errors.AsType[*os.SyscallError](err)
	return errors.Is(err, os.ErrPermission) || ok && call.Syscall == "wsaioctl"
}
