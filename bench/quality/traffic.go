//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
)

// countedWorkers is the number of real workers whose traffic is counted. A worker asks only a few others for a shard
// before it asks the coordinator, so fewer workers would not show whether it asks the right ones.
const countedWorkers = 8

// checkTraffic trains a small LoRA job and a small photo job on real workers, and counts the bytes on the coordinator's
// link. It fails if the simulation is too far from them. It measures no time, so the host need not be quiet.
func (o options) checkTraffic(ctx context.Context) error {
	data, err := os.MkdirTemp("", "lockstep-traffic-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)

	const smallChats, smallPhotos = 20_000, 600
	random := rand.New(rand.NewPCG(1, 1))
	model := randommodel.Llama{Vocabulary: 512, Width: 256, Inner: 4096, Layers: 4, Heads: 4, KVHeads: 4}
	tasks := []struct {
		task
		write func(dir string) error
	}{
		{task{name: "chats", title: "LoRA", data: "chats", file: "bench/quality/traffic-chats.yaml"},
			func(dir string) error { return writeChats(random, dir, smallChats, model) }},
		{task{name: "photos", title: "Photos", data: "photos", file: "bench/quality/traffic-photos.yaml"},
			func(dir string) error {
				return writePhotos(random, filepath.Join(dir, "train"), smallPhotos, smallPhotos)
			}},
	}

	fmt.Println("| job | sent, MB | simulated | received, MB | simulated | **error** |\n|---|--:|--:|--:|--:|--:|")
	var errs []error
	for _, t := range tasks {
		if !selected(o.jobs, t.name) {
			continue
		}
		if err := t.write(filepath.Join(data, t.data)); err != nil {
			return err
		}
		if err := o.compareTraffic(ctx, t.task, data); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", t.title, err))
		}
	}
	return errors.Join(errs...)
}

// compareTraffic prints the real and the simulated bytes of one task, whose data are in the given folder.
func (o options) compareTraffic(ctx context.Context, t task, data string) error {
	j, err := t.plan(ctx, data, size{}, target{})
	if err != nil {
		return err
	}
	c, err := t.newComparison(ctx, j)
	if err != nil {
		return err
	}
	model, err := modelBytes(j)
	if err != nil {
		return err
	}
	row := t.describe(j)
	row.Version = o.version
	simulated := c.traffic(row, model)

	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	var sent, received float64
	err = onBed(ctx, countedWorkers, func(ctx context.Context, b *bed) (err error) {
		sent, received, err = countTraffic(ctx, b, o.program, j)
		return err
	})
	if err != nil {
		return err
	}

	// Judge both directions together, because one of them may carry little besides acknowledgements and heartbeats.
	difference := math.Abs(simulated.sent()-sent) + math.Abs(simulated.received()-received)
	fmt.Printf("| %s | %.1f | %.1f | %.1f | %.1f | **%.0f %%** |\n", t.title, sent/1e6, simulated.sent()/1e6,
		received/1e6, simulated.received()/1e6, 100*difference/(sent+received))
	if difference > tolerance*(sent+received) {
		return fmt.Errorf("the simulation misses the bytes on the coordinator's link by more than %.0f %%", 100*tolerance)
	}
	return nil
}

// countTraffic trains a job on the test bed, and returns the bytes that the coordinator has sent and received from the
// submission until the job has succeeded.
func countTraffic(ctx context.Context, b *bed, program string, j *prepare.Job) (sent, received float64, err error) {
	d, err := startDaemons(ctx, b, program)
	if err == nil {
		err = b.net.Limit(linkRate)
	}
	if err != nil {
		return 0, 0, err
	}
	coordinator := d.PIDs[b.workers()]
	sentBefore, receivedBefore, err := netns.Counters(coordinator)
	if err != nil {
		return 0, 0, err
	}

	id, err := d.submit(ctx, j)
	if err != nil {
		return 0, 0, err
	}
	if _, err := d.Await(ctx, id); err != nil {
		return 0, 0, err
	}
	sent, received, err = netns.Counters(coordinator)
	return sent - sentBefore, received - receivedBefore, err
}
