package congestion

import (
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// keepWindow gives a distant TCP connection BBR, if it would restart slowly otherwise. It returns the round trip if the
// system refuses, and 0 in all other cases.
func keepWindow(conn net.Conn) (refused time.Duration) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // the first read or write reports a closed socket
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		trip := time.Duration(info.Rtt) * time.Microsecond // of the handshake
		if trip >= cost.DistantRoundTrip && restarts(int(fd)) && unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr") != nil {
			refused = trip
		}
	})
	return refused
}

// restarts reports whether a socket begins with slow start after a pause. What cannot be read has Linux's default.
func restarts(fd int) bool {
	algorithm, _ := unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
	setting, _ := os.ReadFile("/proc/sys/net/ipv4/tcp_slow_start_after_idle")
	return !strings.HasPrefix(algorithm, "bbr") && strings.TrimSpace(string(setting)) != "0"
}
