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
	linkRate = 1e9   // bits per second of the machines that the test bed stands for
	slowRate = 100e6 // and of those between sites
	// maxLoad is the fraction of the host's cores that the workers get together. The kernel and the coordinator need the rest.
	maxLoad = 0.7
)

// bed is the test bed: machines with a fraction of a core each, on links that are slower by the same factor. README.md has the method.
type bed struct {
	net    *netns.Network // the hosts of the workers, of the coordinator, and of the users
	groups []netns.Group  // by host
	users  int
	dir    string
	quota  float64 // cores of each machine
}

// newBed returns a test bed for some workers, not yet slowed. users are further machines. The caller must close it.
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

func (b *bed) address(host int) string { return b.net.Hosts[host].Address }

func (b *bed) path(name string) string { return filepath.Join(b.dir, name) }

// dilation returns how many times longer everything takes than on machines with some cores.
func (b *bed) dilation(cores int) float64 { return float64(cores) / b.quota }

// slowLinks sets the links to the dilation of machines with some cores.
func (b *bed) slowLinks(cores int) error { return b.net.Limit(linkRate / b.dilation(cores)) }

// throttle gives every machine its quota.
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

// onBed calls measure with a new test bed.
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
