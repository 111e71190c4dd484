package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/session/sessiontest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestClusterRefuses(t *testing.T) {
	err := ClusterOptions{Workers: 2, Jobs: 3, Kills: 1, Cluster: localcluster.Config{Coordinators: 1}}.Validate()
	for _, want := range []string{"2 workers with 3 jobs", "at least 3 coordinators", "at least 1s"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not mention %q", err, want)
		}
	}
	if err := (ClusterOptions{Workers: 3, Jobs: 3, Measure: time.Second, Cluster: localcluster.Config{Coordinators: 1}}).Validate(); err != nil {
		t.Error(err)
	}
}

// The first worker of a job reports its steps, once each and in order.
func TestFleetReports(t *testing.T) {
	began, heard := time.Now(), make(chan *pb.Progress)
	c := sessiontest.Start(t, func(_ int, hello *pb.Hello, stream pb.Sessions_ConnectServer) error {
		members := []*pb.Member{{WorkerId: "w00001"}, {WorkerId: "w00002"}}
		if err := stream.Send(&pb.ConnectResponse{Message: &pb.ConnectResponse_Assignment{Assignment: &pb.Assignment{JobId: "j", Generation: 1, Members: members}}}); err != nil {
			return err
		}
		for {
			m, err := stream.Recv()
			if err != nil {
				return err
			}
			if p := m.GetProgress(); p != nil {
				if hello.WorkerId != "w00001" {
					t.Errorf("%s reports %v", hello.WorkerId, p)
				}
				select {
				case heard <- p:
				case <-stream.Context().Done():
				}
			}
		}
	})
	f, err := startFleet(t.Context(), []string{c.Address}, 2, func(string) (secure.Config, error) { return secure.Config{}, nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.workers.Wait)
	for next := int64(1); next < 5; {
		p := sessiontest.Within(t, "progress", heard)
		for _, point := range p.Points {
			if point.GlobalStep != next {
				t.Fatalf("step %d follows %d", point.GlobalStep, next-1)
			}
			next++
		}
		if most := int64(time.Since(began).Seconds()*fleetSteps) + 1; next-1 > most {
			t.Fatalf("%d steps, more than %d", next-1, most)
		}
	}
	if n := f.absent(); n != 0 {
		t.Errorf("%d workers have no session", n)
	}
}
