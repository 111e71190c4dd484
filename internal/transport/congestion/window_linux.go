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

// keepWindow switches a long-distance TCP connection to BBR if it would otherwise fall back to slow start after each
// idle period. If the system refuses the switch, keepWindow returns the connection's round-trip time. In all other
// cases it returns 0.
func keepWindow(conn net.Conn) (refused time.Duration) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // Ignore the error: if the socket is closed, the first read or write reports that.
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		// The kernel measured this round-trip time during the TCP handshake.
		trip := time.Duration(info.Rtt) * time.Microsecond
		if trip >= cost.DistantRoundTrip && restarts(int(fd)) && unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr") != nil {
			refused = trip
		}
	})
	return refused
}

// restarts reports whether a socket falls back to TCP slow start after an idle period. If a system setting cannot be
// read, it assumes the Linux default.
func restarts(fd int) bool {
	algorithm, _ := unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
	setting, _ := os.ReadFile("/proc/sys/net/ipv4/tcp_slow_start_after_idle")
	return !strings.HasPrefix(algorithm, "bbr") && strings.TrimSpace(string(setting)) != "0"
}
