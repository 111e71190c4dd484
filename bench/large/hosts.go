//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/bench/daemons"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
)

// link is the kind of connection between the workers of a benchmark.
type link string

const (
	sharedMemory link = "shm" // Gloo has no shared memory, and uses TCP on loopback instead.
	loopback     link = "tcp"
	gigabit      link = "1gbit"
)

func (l link) String() string {
	return map[link]string{sharedMemory: "shared memory", loopback: "TCP on loopback", gigabit: "TCP at 1 Gbit/s"}[l]
}

// hosts divides this machine into one machine for each worker, and a last one for the coordinator. Every worker has CPUs
// of its own.
type hosts struct {
	machines []daemons.Machine
	device   string         // device is the network interface that connects the machines.
	network  *netns.Network // network is nil unless the links are limited.
}

// newHosts returns machines for the given number of workers. The caller must close them.
func newHosts(l link, workers, cpusEach int) (*hosts, error) {
	cores := physicalCores()
	cpus := slices.Concat(cores...)
	if workers*cpusEach > len(cpus) {
		return nil, fmt.Errorf("%d workers with %d CPUs each do not fit on the %d CPUs of this machine; lower -workers or -cpus", workers, cpusEach, len(cpus))
	}

	h := &hosts{machines: make([]daemons.Machine, workers+1), device: "lo"}
	if l == gigabit {
		if err := h.connect(1e9); err != nil {
			return nil, err
		}
	}
	for i := range h.machines {
		m := &h.machines[i]
		switch l {
		case gigabit:
			m.Address, m.Prefix = h.network.Hosts[i].Address, []string{"ip", "netns", "exec", h.network.Hosts[i].Namespace}
		case loopback: // Workers share memory only if both ends of their connection have the same address.
			m.Address = fmt.Sprint("127.0.0.", 2+i)
		default:
			m.Address = "127.0.0.1"
		}
		if i < workers {
			m.Prefix = append(m.Prefix, onCPUs(cpus[i*cpusEach:][:cpusEach])...)
		}
	}
	return h, nil
}

// connect gives each machine a network namespace, with a link of the given bits per second.
func (h *hosts) connect(rate float64) (err error) {
	if h.network, err = netns.New(len(h.machines)); err != nil {
		return err
	}
	h.device = netns.Interface
	if err := errors.Join(h.network.UseJumboFrames(), h.network.Limit(rate)); err != nil {
		return errors.Join(err, h.close())
	}
	return nil
}

func (h *hosts) close() error {
	if h.network == nil {
		return nil
	}
	return h.network.Close()
}

// onCPUs returns the start of a command line that confines a program to the given logical CPUs.
func onCPUs(cpus []string) []string { return []string{"taskset", "-c", strings.Join(cpus, ",")} }

// physicalCores returns the numbers of the logical CPUs that this process may use, grouped by their core.
func physicalCores() (cores [][]string) {
	var allowed unix.CPUSet
	_ = unix.SchedGetaffinity(0, &allowed) // A process can always read its own affinity.

	index := map[string]int{}
	for cpu, found := 0, 0; found < min(runtime.NumCPU(), allowed.Count()); cpu++ {
		if !allowed.IsSet(cpu) {
			continue
		}
		found++

		siblings, err := os.ReadFile(fmt.Sprintf("/sys/devices/system/cpu/cpu%d/topology/thread_siblings_list", cpu))
		i, known := index[string(siblings)]
		if !known || err != nil {
			i, cores = len(cores), append(cores, nil)
			index[string(siblings)] = i
		}
		cores[i] = append(cores[i], fmt.Sprint(cpu))
	}
	return cores
}
