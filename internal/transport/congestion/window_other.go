//go:build !linux

package congestion

import (
	"net"
	"time"
)

func keepWindow(net.Conn) time.Duration { return 0 }
