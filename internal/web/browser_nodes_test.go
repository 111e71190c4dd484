//go:build browser

package web

import (
	"context"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// upgraded is a cluster in which one worker still has the former release.
type upgraded struct{ cluster }

func (upgraded) Nodes(context.Context) (*pb.NodesResponse, error) {
	return &pb.NodesResponse{
		Coordinators: []*pb.Coordinator{{Id: "c1", Version: "0.8", Alive: true, Leader: true, Disk: &pb.Disk{FreeBytes: 7 << 30, TotalBytes: 8 << 30},
			Backlog: &pb.Backlog{Files: 2, Names: []string{"net-1"}}}},
		Workers: []*pb.Worker{
			{Id: "new", Version: "0.8", Alive: true, Labels: []string{"lab", "private"}, Load: &pb.Load{Disk: &pb.Disk{FreeBytes: 3 << 30, TotalBytes: 8 << 30}}},
			{Id: "old", Incompatible: "it has edition 1"},
		},
	}, nil
}

func TestBrowserShowsLabelsDisksAndVersions(t *testing.T) {
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: upgraded{}})
	b.run(`location.hash = '#/cluster'`)
	for _, text := range []string{"3 GiBlab, private", "oldincompatible", "leader7 GiB", "lacks 2: net-1", "upgrade to 0.8: 1 of 1 coordinators, 1 of 2 workers"} {
		b.wait(`document.body.textContent.includes('` + text + `')`)
	}
}

// crowded is a cluster whose three workers share one machine with two cores and 24 GiB.
type crowded struct{ cluster }

func (crowded) Nodes(context.Context) (*pb.NodesResponse, error) {
	r := &pb.NodesResponse{}
	for _, id := range []string{"w1", "w2", "w3"} {
		r.Workers = append(r.Workers, &pb.Worker{Id: id, Alive: true, JobId: "a-1", Machine: "m", Cpus: []int32{0, 1}, Threads: 2,
			MemoryLimitBytes: 24 << 30, Load: &pb.Load{MemoryBytes: 1 << 30, CpuWait: 0.6}})
	}
	return r, nil
}

func TestBrowserCountsEachMachineOnce(t *testing.T) {
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: crowded{}})
	b.run(`location.hash = '#/cluster'`)
	for _, text := range []string{"Threads in use2 of 2", "Memory3 GiB of 24 GiB", "shared cores: 3 workers run 6 threads on 2 cores"} {
		b.wait(`document.body.textContent.includes('` + text + `')`)
	}
}
