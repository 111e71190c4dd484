//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
)

const (
	linkRate = 1e9   // linkRate is the bandwidth of the emulated local network, in bits per second.
	slowRate = 100e6 // slowRate is the bandwidth of the emulated links between sites, in bits per second.
	// maxLoad is the fraction of the host's cores that all workers together may use. The kernel and the coordinator
	// need the rest.
	maxLoad = 0.7
)

// bed is a test bed that emulates a cluster on one host, in slow motion. Each emulated machine gets a fraction of a
// core, and the network is slowed down by the same factor. README.md explains the method.
type bed struct {
	net    *netns.Network // net has one host for each worker, then one for the coordinator, then one for each user.
	groups []netns.Group  // groups holds the control group of each host.
	users  int
	dir    string
	quota  float64 // quota is the fraction of a core that each emulated machine gets.
	// unlimited is true if the links keep the speed of the host, whatever slowLinks is asked for.
	unlimited bool
}

// newBed returns a test bed with a machine for each worker, for the coordinator, and for each user. The machines and
// links are not slowed down yet. The caller must close the test bed.
func newBed(workers, users int) (b *bed, err error) {
	b = &bed{users: users, quota: min(1, maxLoad*float64(runtime.NumCPU())/float64(workers))}
	if b.net, err = netns.New(workers + 1 + users); err != nil {
		return nil, err
	}
	b.dir, err = os.MkdirTemp("", "lockstep-bed-")
	err = errors.Join(err, b.net.UseJumboFrames())
	for _, h := range b.net.Hosts {
		if g, failed := h.NewGroup(); failed != nil {
			err = errors.Join(err, failed)
		} else {
			b.groups = append(b.groups, g)
		}
	}
	if err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

func (b *bed) workers() int { return len(b.net.Hosts) - 1 - b.users }

func (b *bed) path(name string) string { return filepath.Join(b.dir, name) }

// dilation returns how many times slower the test bed is than real machines with the given number of cores.
func (b *bed) dilation(cores int) float64 { return float64(cores) / b.quota }

// slowLinks slows down the network links to match the slowed-down machines. The factor is the test bed's slowdown
// relative to real machines with the given number of cores.
func (b *bed) slowLinks(cores int) error {
	if b.unlimited {
		return nil
	}
	return b.net.Limit(linkRate / b.dilation(cores))
}

// throttle limits every emulated machine to its CPU quota.
func (b *bed) throttle() (err error) {
	for _, g := range b.groups {
		err = errors.Join(err, g.Throttle(b.quota))
	}
	return err
}

// close kills all processes of the machines, and removes their files.
func (b *bed) close() (err error) {
	for _, g := range b.groups {
		err = errors.Join(err, g.Close())
	}
	return errors.Join(err, b.net.Close(), os.RemoveAll(b.dir))
}

// onBed creates an emulated cluster (a test bed), and passes it to the callback.
func onBed(ctx context.Context, workers int, measure func(context.Context, *bed) error) error {
	b, err := newBed(workers, 0)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	err = measure(ctx, b)
	cancel()
	return errors.Join(err, b.close())
}
