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
