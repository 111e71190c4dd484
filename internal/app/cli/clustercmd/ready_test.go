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
