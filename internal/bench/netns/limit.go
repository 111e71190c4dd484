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

// goodput is the fraction of an Ethernet link with frames of 1,500 bytes that TCP can use.
const goodput = 0.95

// UseJumboFrames gives all links frames of 9,000 bytes. They stand in for the offloads of a network card, without which
// a limited link takes much CPU time.
func (n *Network) UseJumboFrames() (err error) {
	for _, h := range n.Hosts {
		err = errors.Join(err, ip("-n", h.Namespace, "link", "set", Interface, "mtu", "9000"), ip("-n", n.Switch.Namespace, "link", "set", h.Port, "mtu", "9000"))
	}
	return err
}

// Limit makes every link carry, in each direction, what an Ethernet link of some bits per second does. It replaces an
// earlier limit, and needs jumbo frames.
func (n *Network) Limit(rate float64) (err error) {
	shape := func(namespace, device string) error {
		return run("tc", "-n", namespace, "qdisc", "replace", "dev", device, "root", "handle", "1:", "tbf", "rate", fmt.Sprintf("%.0fbit", goodput*rate), "burst", "12k", "limit", "2m")
	}
	for _, h := range n.Hosts {
		err = errors.Join(err, shape(h.Namespace, Interface), shape(n.Switch.Namespace, h.Port))
	}
	return err
}

// Sent returns the bytes that the host of a process has sent, as they would count on the link that [Network.Limit] stands for.
func Sent(pid int) (float64, error) {
	const column = 8
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", pid))
	_, counters, _ := strings.Cut(string(text), Interface+":")
	fields := strings.Fields(counters)
	if len(fields) <= column {
		return 0, errors.Join(fmt.Errorf("process %d has no counters of %s", pid, Interface), err)
	}
	bytes, err := strconv.ParseFloat(fields[column], 64)
	return bytes / goodput, err
}

// Group is a control group that limits the CPU time of a host's processes, in cgroup v1 or v2.
type Group struct {
	dir string
	v2  bool
}

// NewGroup creates a group without a limit. The caller must close it.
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

// Throttle limits the processes to a fraction of one core. From 1 on, it removes the limit.
func (g Group) Throttle(cores float64) error {
	const minQuota = 1000 // µs, of the kernel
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
	_ = g.Throttle(1) // so that they end quickly
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		pids, _ := os.ReadFile(g.Procs()) // Remove reports what is wrong
		for text := range strings.FieldsSeq(string(pids)) {
			if pid, _ := strconv.Atoi(text); pid > 0 {
				if p, err := os.FindProcess(pid); err == nil {
					_, _ = p.Kill(), p.Release() // it may have ended
				}
			}
		}
		if err := os.Remove(g.dir); err == nil || time.Since(began) > patience {
			return err
		}
	}
}
