package allreduce_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// TestSchedule: a ring sends exactly the messages of the schedule, in its order.
func TestSchedule(t *testing.T) {
	opts := allreduce.Options{SegmentBytes: 64, Window: 3}
	for size := 2; size <= 5; size++ {
		for _, n := range []int{1, size, 100, 1001} {
			links, sent := linktest.Ring(size), make([][]ringlink.Header, size)
			for rank, l := range links {
				l.Fault = func(h ringlink.Header) error {
					h.Kind = 0
					sent[rank] = append(sent[rank], h)
					return nil
				}
			}
			err := errors.Join(all(rings(t, links, opts), func(r *allreduce.Ring) error {
				return r.SumInt32(t.Context(), make([]int32, n))
			})...)
			if err != nil {
				t.Fatal(err)
			}
			for rank := range size {
				s, err := allreduce.NewSchedule(rank, size, n, opts)
				if err != nil {
					t.Fatal(err)
				}
				var want []ringlink.Header
				for i := range s.Messages() {
					want = append(want, s.Sent(i))
				}
				if !slices.Equal(sent[rank], want) {
					t.Errorf("rank %d of %d sends %d numbers as\n%s, planned were\n%s", rank, size, n, fmt.Sprint(sent[rank]), fmt.Sprint(want))
				}
			}
		}
	}
}
