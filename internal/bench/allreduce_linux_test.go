package bench_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

func TestAllReduceUsesTheChosenTransport(t *testing.T) {
	for _, tcp := range []bool{false, true} {
		var rank *exec.Cmd
		o := bench.AllReduceOptions{World: 2, Bytes: 4096, Runs: 1, TCP: tcp, Rank: func(ctx context.Context, i int) *exec.Cmd {
			rank = rankCommand(ctx, i)
			return rank
		}}
		err := bench.AllReduce(t.Context(), o, func(any) {
			maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", rank.Process.Pid))
			if shared := strings.Contains(string(maps), "lockstep-ring"); err != nil || shared == tcp {
				t.Errorf("TCP %t: shared memory %t, %v", tcp, shared, err)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
