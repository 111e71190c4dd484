package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Copying takes longer than the timeout.
func TestReadyWaitsForCopies(t *testing.T) {
	const line = "c2 lacks copies of 1 file (7 bytes), including those of net-1"
	for speed := range int64(2) {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			list := func(context.Context) (*pb.NodesResponse, error) {
				c := &pb.Coordinator{Id: "c2", Alive: true}
				if time.Since(began) < 2*manageTimeout {
					c.Backlog = &pb.Backlog{Files: 1, Bytes: 7, Names: []string{"net-1"}, Progress: speed * int64(time.Since(began))}
				}
				return &pb.NodesResponse{Coordinators: []*pb.Coordinator{c}}, nil
			}
			var table strings.Builder
			if nodes, _ := list(t.Context()); listNodes(&table, nodes) != nil || !strings.Contains(table.String(), line) {
				t.Error(&table)
			}
			err := awaitReady(t.Context(), list, 0, io.Discard)
			if speed == 0 && !strings.Contains(fmt.Sprint(err), line) || speed > 0 && (err != nil || time.Since(began) < 2*manageTimeout) {
				t.Errorf("speed %d: %v after %s", speed, err, time.Since(began))
			}
		})
	}
}

func TestLostModelsAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := &pb.NodesResponse{JobsWithoutModel: []string{"net-4"}}
		var out strings.Builder
		err := awaitReady(t.Context(), func(context.Context) (*pb.NodesResponse, error) { return nodes, nil }, 0, &out)
		if err != nil || listNodes(&out, nodes) != nil || strings.Count(out.String(), "intact copy of the model of net-4") != 2 {
			t.Errorf("%v\n%s", err, &out)
		}
	})
}

func TestReadyAndNodesShowTheUpgrade(t *testing.T) {
	c1, w1 := &pb.Coordinator{Id: "c1", Alive: true, Version: "0.10+abc"}, &pb.Worker{Id: "w1", Alive: true, Version: "0.10"}
	refused := &pb.Worker{Id: "w2", Version: "0.6", Incompatible: "it has protocol 8"}
	for _, test := range []struct {
		second        *pb.Coordinator
		workers       []*pb.Worker
		pending       bool
		line, failure string
	}{
		{second: c1, workers: []*pb.Worker{w1, {Id: "lost", Version: "0.9"}}},
		{second: c1, pending: true, failure: "replicated log"},
		{second: c1, workers: []*pb.Worker{refused}, line: "2 of 2 coordinators, 0 of 1 workers; left: w2\n", failure: "every worker is refused"},
		{second: c1, workers: []*pb.Worker{w1, refused}, line: "2 of 2 coordinators, 1 of 2 workers; left: w2\n"},
		{second: &pb.Coordinator{Id: "c2"}, failure: "c2 is not alive"},
		{second: &pb.Coordinator{Id: "c2", Alive: true, Version: "0.9"}, pending: true,
			line: "1 of 2 coordinators, 0 of 0 workers; left: c2; the previous release can still be put back\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := &pb.NodesResponse{Coordinators: []*pb.Coordinator{c1, test.second}, Workers: test.workers, LogUpgradePending: test.pending}
			var table, info strings.Builder
			err := listNodes(&table, nodes)
			if _, line, _ := strings.Cut(table.String(), "upgrade to 0.10: "); err != nil || line != test.line {
				t.Errorf("want %q: %v\n%s", test.line, err, &table)
			}

			err = awaitReady(t.Context(), func(context.Context) (*pb.NodesResponse, error) { return nodes, nil }, 0, &info)
			if (err == nil) != (test.failure == "") || !strings.Contains(fmt.Sprint(err), test.failure) || err == nil && !strings.Contains(info.String(), test.line) {
				t.Errorf("%v: %v\n%s", nodes, err, &info)
			}
		})
	}
}

func TestReadyNeedsDiskSpace(t *testing.T) {
	for _, test := range []struct{ full, failure string }{
		{}, {full: "c2"}, {"c1", "freed on coordinator c1"}, {"c2 c3", "freed on coordinator c2 and c3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := &pb.NodesResponse{}
			for _, id := range []string{"c1", "c2", "c3"} {
				c := &pb.Coordinator{Id: id, Alive: true, Leader: id == "c1", Disk: &pb.Disk{FreeBytes: 50e6, TotalBytes: 100e6}, StoreAvailableBytes: 45e6}
				if strings.Contains(test.full, id) {
					c.Disk.FreeBytes, c.StoreAvailableBytes = 2e6, -3e6
				}
				nodes.Coordinators = append(nodes.Coordinators, c)
			}
			var out strings.Builder
			err := awaitReady(t.Context(), func(context.Context) (*pb.NodesResponse, error) { return nodes, nil }, 0, &out)
			warned := strings.Contains(out.String(), "the disk of coordinator c2 is nearly full")
			if (err == nil) != (test.failure == "") || !strings.HasSuffix(fmt.Sprint(err), test.failure) || warned != (test.full == "c2") {
				t.Errorf("full disks %q: %v\n%s", test.full, err, &out)
			}
		})
	}
}
