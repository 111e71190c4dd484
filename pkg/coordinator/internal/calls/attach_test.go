package calls

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

func TestCallTrainsAgainOnlyIfNoMachineHasItsModel(t *testing.T) {
	for found, want := range map[bool]string{true: "a-1", false: ""} {
		synctest.Test(t, func(t *testing.T) {
			s := cluster.NewState()
			c := &Clients{Config: Config{
				Read:      func(f func(*cluster.State)) { f(s) },
				Propose:   func(op cluster.Op) (string, error) { return s.Apply(cluster.Command{Op: op}) },
				FindModel: func(context.Context, *cluster.Job) bool { return found },
			}}
			call := &cluster.Submit{Name: "a", AttachKey: "key", Call: cluster.Call{Leased: true}, Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 1}
			for _, op := range []cluster.Op{
				&cluster.Upgrade{LogVersion: buildinfo.LogVersion},
				call,
				&cluster.Start{Job: "a-1", Generation: 1, Members: []cluster.Member{{Worker: "w", Address: "w:1", Incarnation: "i", Lanes: []int{0}}}},
				&cluster.Done{Job: "a-1", Generation: 1, WeightsSHA: "not stored"},
			} {
				if _, err := c.Propose(op); err != nil {
					t.Fatal(err)
				}
			}

			if id, _, err := c.Attach(t.Context(), call, false); err != nil || id != want || (len(call.Notes) == 0) != found {
				t.Errorf("got %q, %v with the notes %q; want %q", id, err, call.Notes, want)
			}
		})
	}
}
