package coordinator

import (
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestEveryEncodingThreadGetsTasks(t *testing.T) {
	for threads, hello := range map[int]*pb.Hello{1: {}, 6: {Threads: 6}, 20: {Threads: 6, EncodingThreads: 20}} {
		if got := (&encoder{hello: hello}).slots(); got != threads*tasksPerThread {
			t.Errorf("%v: %d tasks at once", hello, got)
		}
	}
}
