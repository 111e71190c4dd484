package congestion

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// connect returns the dialed and the accepted end of a connection to an address of the second host.
func connect(t *testing.T, tuner *Tuner, hosts []netns.Host, address string) (ends [2]net.Conn) {
	check(t, hosts[1].Do(func() error {
		l, err := net.Listen("tcp", address+":0")
		if err != nil {
			return err
		}
		defer l.Close()
		err = hosts[0].Do(func() (err error) {
			ends[0], err = tuner.Dialer(&net.Dialer{Timeout: time.Minute}).DialContext(t.Context(), "tcp", l.Addr().String())
			return err
		})
		if err == nil {
			ends[1], err = tuner.Listener(l).Accept()
		}
		return err
	}))
	for _, end := range ends {
		t.Cleanup(func() { end.Close() })
		check(t, end.SetDeadline(time.Now().Add(time.Minute)))
	}
	return ends
}

// state returns the congestion control of a connection, and its window in segments.
func state(t *testing.T, conn net.Conn) (algorithm string, window uint32) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	check(t, err)
	check(t, raw.Control(func(fd uintptr) {
		info, failed := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		algorithm, err = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION)
		window, err = info.Snd_cwnd, errors.Join(err, failed)
	}))
	check(t, err)
	return algorithm, window
}

// keepsWindow reports whether a pause after a transfer leaves more than half of the sender's window.
func keepsWindow(t *testing.T, from, to net.Conn) bool {
	data := make([]byte, 2<<20)
	go func() { _, _ = from.Write(data) }() // the reader notices a failure
	_, err := io.CopyN(io.Discard, to, int64(len(data)))
	check(t, err)
	time.Sleep(2 * time.Second)
	_, before := state(t, from)
	_, err = from.Write(data[:1])
	check(t, err)
	_, after := state(t, from)
	t.Logf("the window goes from %d to %d segments", before, after)
	return 2*after > before
}

// Two machines with Linux's defaults are connected by a local network, and by one of 100 Mbit/s and 50 ms.
func TestWindowAfterAPause(t *testing.T) {
	tier.From(t, tier.All)
	network, err := netns.New(2)
	if err != nil {
		tier.Missing(t, "needs root and network namespaces: %v", err)
	}
	defer network.Close()
	wan, err := netns.NewWAN(network.Hosts, 100e6/8, 25*time.Millisecond, func(int) bool { return false })
	check(t, err)
	defer wan.Close()
	expect := func(name, address, want string, refused bool) [2]net.Conn {
		var tuner Tuner
		ends := connect(t, &tuner, network.Hosts, address)
		dialed, _ := state(t, ends[0])
		accepted, _ := state(t, ends[1])
		if trip := tuner.Refused(); dialed != want || accepted != want || trip >= 50*time.Millisecond != refused || tuner.Refused() != 0 {
			t.Errorf("%s: %s and %s, refused with a round trip of %s; want %s, refused: %t", name, dialed, accepted, trip, want, refused)
		}
		return ends
	}
	expect("local", network.Hosts[1].Address, "cubic", false)
	if ends := expect("distant", netns.WANAddress(1), "bbr", false); !keepsWindow(t, ends[0], ends[1]) {
		t.Error("a tuned connection restarts")
	}
	for i, h := range network.Hosts { // this stands for a kernel without BBR
		check(t, h.Command(t.Context(), "ip", "route", "add", netns.WANAddress(1-i), "dev", "wan0", "congctl", "lock", "cubic").Run())
	}
	if ends := expect("without a choice", netns.WANAddress(1), "cubic", true); keepsWindow(t, ends[0], ends[1]) {
		t.Error("CUBIC does not restart, so the test shows nothing")
	}
	for _, h := range network.Hosts {
		check(t, h.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/tcp_slow_start_after_idle", []byte("0"), 0o644) }))
	}
	if ends := expect("with the remedy", netns.WANAddress(1), "cubic", false); !keepsWindow(t, ends[0], ends[1]) {
		t.Error("the remedy does not help")
	}
}
