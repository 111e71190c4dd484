package encoders

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/intake"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestEveryEncodingThreadGetsTasks(t *testing.T) {
	for threads, hello := range map[int]*pb.Hello{1: {}, 6: {Threads: 6}, 20: {Threads: 6, EncodingThreads: 20}} {
		if got := (&encoder{hello: hello}).slots(); got != threads*tasksPerThread {
			t.Errorf("%v: %d tasks at once", hello, got)
		}
	}
}

func TestTaskGoesToTheWorkerThatKeptItsResult(t *testing.T) {
	idle := &encoder{hello: &pb.Hello{Threads: 8}, call: &encodeCall{ctx: t.Context()}}
	busy := &encoder{hello: &pb.Hello{}, call: &encodeCall{ctx: t.Context()}, running: tasksPerThread}
	busy.call.deliver(&pb.EncodeResponse{Output: []byte{7, 0, 0, 0}})
	p := &Pool{workers: map[string]*encoder{"idle": idle, "busy": busy}}

	if got, _ := p.acquire(0, intake.Task{}, 7); got != busy {
		t.Error("a kept result is computed again")
	}
	if got, _ := p.acquire(0, intake.Task{}, 8); got != idle {
		t.Error("a new task goes to the busy worker")
	}
}
