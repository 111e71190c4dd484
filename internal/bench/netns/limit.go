package netns

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// goodput is the fraction of an Ethernet link's bandwidth that is left for TCP payload, with 1,500-byte frames.
const goodput = 0.95

// UseJumboFrames sets the MTU of all links to 9,000 bytes. The large frames substitute for the offloads of a real
// network card, without which a rate-limited link takes much CPU time.
func (n *Network) UseJumboFrames() (err error) {
	for _, h := range n.Hosts {
		err = errors.Join(err, ip("-n", h.Namespace, "link", "set", Interface, "mtu", "9000"), ip("-n", n.Switch.Namespace, "link", "set", h.Port, "mtu", "9000"))
	}
	return err
}

// Limit limits every link, in each direction, to the throughput of an Ethernet link with the given rate in bits per
// second. It replaces any earlier limit. Call UseJumboFrames first.
func (n *Network) Limit(rate float64) (err error) {
	shape := func(namespace, device string) error {
		return run("tc", "-n", namespace, "qdisc", "replace", "dev", device, "root", "handle", "1:", "tbf", "rate", fmt.Sprintf("%.0fbit", goodput*rate), "burst", "12k", "limit", "2m")
	}
	for _, h := range n.Hosts {
		err = errors.Join(err, shape(h.Namespace, Interface), shape(n.Switch.Namespace, h.Port))
	}
	return err
}

// Sent returns the number of bytes sent by the host on which the given process runs. It includes the framing overhead
// of the Ethernet link that [Network.Limit] emulates.
func Sent(pid int) (float64, error) {
	sent, _, err := Counters(pid)
	return sent / goodput, err
}

// Counters returns the bytes that have left and reached the host on which the given process runs, as the kernel counts
// them. They do not include traffic within the host.
func Counters(pid int) (sent, received float64, err error) { return countersOf(pid, Interface) }

// Local returns the bytes that programs have sent to each other within the host on which the given process runs.
func Local(pid int) (float64, error) {
	sent, _, err := countersOf(pid, "lo")
	return sent, err
}

func countersOf(pid int, device string) (sent, received float64, err error) {
	const receivedColumn, sentColumn = 0, 8
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", pid))
	_, counters, _ := strings.Cut(string(text), device+":")
	fields := strings.Fields(counters)
	if len(fields) <= sentColumn {
		return 0, 0, errors.Join(fmt.Errorf("cannot measure network traffic: process %d has no byte counters for the device %s", pid, device), err)
	}
	if sent, err = strconv.ParseFloat(fields[sentColumn], 64); err != nil {
		return 0, 0, err
	}
	received, err = strconv.ParseFloat(fields[receivedColumn], 64)
	return sent, received, err
}

// Group is a control group that limits the CPU time of a host's processes, in cgroup v1 or v2.
type Group struct {
	dir string
	v2  bool
}

// NewGroup creates a control group for the host, initially without a CPU limit. The caller must close it.
func (h Host) NewGroup() (Group, error) {
	const root = "/sys/fs/cgroup"
	g := Group{dir: filepath.Join(root, "cpu", h.Namespace)}
	if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err == nil {
		g = Group{dir: filepath.Join(root, h.Namespace), v2: true}
	}
	return g, os.Mkdir(g.dir, 0o755)
}

// Procs returns the file to which the id of a process is written to add it to the group.
func (g Group) Procs() string { return filepath.Join(g.dir, "cgroup.procs") }

// Add moves a process into the group.
func (g Group) Add(pid int) error { return g.write("cgroup.procs", pid) }

// Throttle limits the group's processes to the given fraction of one core. A value of 1 or more removes the limit.
func (g Group) Throttle(cores float64) error {
	const minQuota = 1000 // minQuota is the smallest CPU quota that the kernel accepts, in microseconds.
	period := int(max(10_000, 1+minQuota/cores))
	quota := strconv.Itoa(int(cores * float64(period)))
	switch {
	case cores >= 1 && g.v2:
		return g.write("cpu.max", "max")
	case cores >= 1:
		return g.write("cpu.cfs_quota_us", -1)
	case g.v2:
		return g.write("cpu.max", fmt.Sprint(quota, " ", period))
	}
	return errors.Join(g.write("cpu.cfs_period_us", period), g.write("cpu.cfs_quota_us", quota))
}

func (g Group) write(file string, value any) error {
	return os.WriteFile(filepath.Join(g.dir, file), fmt.Append(nil, value), 0o644)
}

// Close kills the processes of the group, and removes it.
func (g Group) Close() error {
	const patience = 30 * time.Second
	_ = g.Throttle(1) // Remove the limit, so that the processes can exit quickly.
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		pids, _ := os.ReadFile(g.Procs()) // Ignore the error: os.Remove below reports any problem with the group.
		for text := range strings.FieldsSeq(string(pids)) {
			if pid, _ := strconv.Atoi(text); pid > 0 {
				if p, err := os.FindProcess(pid); err == nil {
					_, _ = p.Kill(), p.Release() // Ignore the errors: the process may already have exited.
				}
			}
		}
		if err := os.Remove(g.dir); err == nil || time.Since(began) > patience {
			return err
		}
	}
}
