package bench_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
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

func TestAllReduceAcrossNamespaces(t *testing.T) {
	tier.From(t, tier.All)
	network, err := netns.New(2)
	if err != nil {
		tier.Missing(t, "needs root and network namespaces: %v", err)
	}
	defer network.Close()
	o := bench.AllReduceOptions{World: 2, Bytes: 4096, Runs: 1, Rank: func(ctx context.Context, i int) *exec.Cmd {
		local := rankCommand(ctx, i)
		cmd := network.Hosts[i].Command(ctx, local.Path, local.Args[1:]...)
		cmd.Env, cmd.Stderr = local.Env, local.Stderr
		return cmd
	}}
	for _, h := range network.Hosts {
		o.Hosts = append(o.Hosts, h.Address)
	}
	if err := bench.AllReduce(t.Context(), o, func(any) {}); err != nil { // it checks the sums
		t.Fatal(err)
	}
	if err := network.Close(); err != nil {
		t.Fatal(err)
	}
	if network.Hosts[0].Command(t.Context(), "true").Run() == nil {
		t.Error("a namespace is left after Close")
	}
}
