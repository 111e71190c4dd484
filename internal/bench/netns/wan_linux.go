package netns

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	wanInterface = "wan0"
	// wanMTU is larger than the MTU of the internet, so that forwarding packets takes little CPU time.
	wanMTU = 9000
	// maxQueue is the longest queueing delay of a link. Packets that would wait longer are dropped.
	maxQueue = 100 * time.Millisecond
)

// WAN emulates a wide-area network as a second connection between the hosts, at the addresses that [WANAddress]
// returns. This process forwards the IP packets between TUN devices. TCP therefore sees real delays and packet loss,
// without a kernel module for network emulation.
type WAN struct {
	rate    float64
	latency time.Duration
	hosts   []*wanHost
	readers sync.WaitGroup
	writers sync.WaitGroup

	mu sync.Mutex // mu guards the queue times (the fields named up and down) of all hosts.
}

type wanHost struct {
	device   *os.File
	firewall bool
	arriving chan packet
	up, down time.Time // These are the times at which the host's outgoing and incoming queues will be empty.
}

type packet struct {
	data []byte
	due  time.Time
}

// WANAddress returns the address of Hosts[i] in a WAN.
func WANAddress(i int) string { return fmt.Sprint("10.78.0.", i+1) }

// NewWAN connects the hosts with links of the given rate, in bytes per second in each direction. latency is the one-way
// delay between two hosts. A host for which firewall returns true accepts no incoming TCP connections. The caller must
// close the WAN.
func NewWAN(hosts []Host, rate float64, latency time.Duration, firewall func(i int) bool) (*WAN, error) {
	w := &WAN{rate: rate, latency: latency}
	for i, h := range hosts {
		device, err := h.newTUN(WANAddress(i))
		if err != nil {
			return nil, errors.Join(err, w.Close())
		}
		w.hosts = append(w.hosts, &wanHost{device: device, firewall: firewall(i), arriving: make(chan packet, 4096)})
	}
	for _, h := range w.hosts {
		w.readers.Go(func() { w.forward(h) })
		w.writers.Go(func() {
			for p := range h.arriving {
				time.Sleep(time.Until(p.due))
				_, _ = h.device.Write(p.data) // Ignore the error: a failed write is just a lost packet.
			}
		})
	}
	return w, nil
}

// forward queues the packets that a host sends, until its device is closed.
func (w *WAN) forward(from *wanHost) {
	for buffer := make([]byte, wanMTU); ; {
		n, err := from.device.Read(buffer)
		if err != nil {
			return
		}
		// These are byte offsets in a TCP packet with an option-free IPv4 header, and the value of the SYN flag.
		const version, protocol, lastOfDestination, flags, syn = 0, 9, 19, 33, 2
		if n <= flags || buffer[version] != 0x45 || buffer[protocol] != unix.IPPROTO_TCP {
			continue
		}
		if i := int(buffer[lastOfDestination]) - 1; i >= 0 && i < len(w.hosts) && (buffer[flags]&0x3f != syn || !w.hosts[i].firewall) {
			w.queue(from, w.hosts[i], append([]byte(nil), buffer[:n]...))
		}
	}
}

// queue schedules the delivery of a packet through the sender's uplink and the receiver's downlink. It drops the packet
// if either link is congested.
func (w *WAN) queue(from, to *wanHost, data []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, takes := time.Now(), time.Duration(float64(len(data))/w.rate*float64(time.Second))
	up, down := max(from.up.Sub(now), 0)+takes, max(to.down.Sub(now), 0)+takes
	if max(up, down) > maxQueue {
		return
	}
	from.up, to.down = now.Add(up), now.Add(down)
	select {
	case to.arriving <- packet{data, now.Add(max(up, down) + w.latency)}:
	default:
	}
}

// Close removes the devices.
func (w *WAN) Close() (err error) {
	for _, h := range w.hosts {
		err = errors.Join(err, h.device.Close())
	}
	w.readers.Wait()
	for _, h := range w.hosts {
		close(h.arriving)
	}
	w.writers.Wait()
	return err
}

// newTUN creates the TUN device that connects the host to a WAN.
func (h Host) newTUN(address string) (device *os.File, err error) {
	err = h.Do(func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		request, _ := unix.NewIfreq(wanInterface) // NewIfreq fails only for names that are too long.
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
		device = os.NewFile(uintptr(fd), wanInterface)
		return err
	})
	if err == nil {
		err = errors.Join(ip("-n", h.Namespace, "addr", "add", address+"/24", "dev", wanInterface),
			ip("-n", h.Namespace, "link", "set", wanInterface, "mtu", strconv.Itoa(wanMTU), "up"), h.useCubic(wanInterface, address))
	}
	if err != nil {
		_ = device.Close() // device may be nil, in which case Close just returns an error.
		return nil, fmt.Errorf("cannot create a TUN device in the network namespace %s: %w", h.Namespace, err)
	}
	return device, nil
}

// Do calls f on a thread in the host's network namespace. Sockets that f opens remain in that namespace.
func (h Host) Do(f func() error) error {
	namespace, err := os.Open("/run/netns/" + h.Namespace)
	if err != nil {
		return err
	}
	defer namespace.Close()
	result := make(chan error)
	go func() {
		// Never unlock the thread, so that it exits with the goroutine and is not reused in the wrong namespace.
		runtime.LockOSThread()
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			result <- err
			return
		}
		result <- f()
	}()
	return <-result
}
